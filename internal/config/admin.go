package config

import (
	"net"
)

func (a *Admin) keys() table {
	return table{{
		name: "enabled", decode: boolean(&a.Enabled), startOnly: &a.Enabled,
		byDefault: "`true`", meaning: "serve the [admin listener](operate.md#admin-listener)",
	}, {
		name: "endpoint", decode: endpoint(&a.Endpoint), startOnly: &a.Endpoint,
		byDefault: "port 50054 of the northbound's address if that is in 127.0.0.0/8, else of 127.0.0.1",
		meaning:   "`HOST:PORT` or `unix:///PATH`",
	}}
}

func (a *Admin) decode(v value) {
	found := v.decodeMap(a.keys().fields())
	a.Named = found.has("endpoint")
}

// chooseAdminEndpoint chooses the admin listener's endpoint if the file sets none. If the first
// northbound listener has an IPv4 loopback address, it uses that address, so that replicas on one host
// with different addresses do not collide. Otherwise it uses 127.0.0.1. If another listener has the
// admin port, it disables the admin listener.
func (v value) chooseAdminEndpoint(c *Config) {
	if !c.Admin.Enabled || c.Admin.Named {
		return
	}
	if address := c.Northbound[0].Endpoint.ip(); address.Is4() && address.IsLoopback() {
		c.Admin.Endpoint.Address = net.JoinHostPort(address.String(), defaultAdminPort)
	}
	taken := []Endpoint{}
	for _, listener := range append(append([]Listener{}, c.Northbound...), c.Southbound...) {
		taken = append(taken, listener.Endpoint)
	}
	if c.Cluster != nil {
		taken = append(taken, c.Cluster.Endpoint)
	}
	for _, other := range taken {
		if _, port, err := net.SplitHostPort(other.Address); err == nil && other.Network == "tcp" && port == defaultAdminPort {
			c.Admin.Enabled = false
			v.Warn("port " + defaultAdminPort + " is another listener's, so there is no admin listener: name another endpoint in admin.endpoint")
			return
		}
	}
}
