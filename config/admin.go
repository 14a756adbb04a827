package config

import (
	"net"
)

func (a *Admin) decode(v value) {
	found := v.object(fields{
		"enabled":  boolean(&a.Enabled),
		"endpoint": endpoint(&a.Endpoint),
	})
	a.Named = found.has("endpoint")
}

// settleAdmin chooses the endpoint of the admin listener if the file does not: the
// IPv4 loopback address of the northbound listener, so that replicas which share a host and
// have an address of their own each have a listener of their own; else 127.0.0.1. If
// another listener has that port, there is none.
func (v value) settleAdmin(c *Config) {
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
			v.warn("port " + defaultAdminPort + " is another listener's, so there is no admin listener: name another endpoint in admin.endpoint")
			return
		}
	}
}
