package config

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// Endpoint is an address to listen on, in the form that net.Listen takes.
type Endpoint struct {
	Network string // tcp or unix
	Address string // host:port, or the path of a socket
}

// String returns the endpoint as it is written in a configuration file.
func (e Endpoint) String() string {
	if e.Network == "unix" {
		return "unix://" + e.Address
	}
	return e.Address
}

// OnLoopback reports whether the endpoint has a loopback IP address. A host name never counts, since it
// may later resolve to another address.
func (e Endpoint) OnLoopback() bool { return e.ip().Unmap().IsLoopback() }

// ip returns the endpoint's IP address, or the zero Addr for a host name or a socket path.
func (e Endpoint) ip() netip.Addr {
	host, _, _ := net.SplitHostPort(e.Address)
	address, _ := netip.ParseAddr(host)
	return address
}

const acceptedEndpoint = "IP:PORT, [IPv6]:PORT, HOST:PORT or unix:///PATH, with or without http:// or https:// in front"

// parseEndpoint parses an endpoint. The scheme, http or https, is ignored: only tls.insecure decides
// whether TLS is used.
func parseEndpoint(text string) (Endpoint, bool) {
	if path, ok := strings.CutPrefix(text, "unix:"); ok {
		path = strings.TrimPrefix(path, "//")
		return Endpoint{Network: "unix", Address: path}, strings.HasPrefix(path, "/")
	}
	for _, scheme := range []string{"http://", "https://"} {
		if rest, ok := strings.CutPrefix(text, scheme); ok {
			text = strings.TrimSuffix(rest, "/")
			break
		}
	}
	host, port, err := net.SplitHostPort(text)
	if err != nil || !validHost(host) || !validPort(port) {
		return Endpoint{}, false
	}
	return Endpoint{Network: "tcp", Address: net.JoinHostPort(host, port)}, true
}

func validHost(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	return host != "" && strings.Trim(host, "0123456789.") != "" && // reject a malformed IPv4 address
		!strings.ContainsFunc(host, func(r rune) bool {
			return r != '-' && r != '.' && r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
		})
}

func validPort(port string) bool {
	_, err := strconv.ParseUint(port, 10, 16)
	return err == nil
}

// canonicalKey returns a string that is equal for equivalent endpoints. It returns false for port 0,
// which several listeners may use, since each then gets its own port.
func (e Endpoint) canonicalKey() (string, bool) {
	if e.Network == "unix" {
		return e.String(), true
	}
	host, port, _ := net.SplitHostPort(e.Address) // parseEndpoint has validated the address.
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 {
		return "", false
	}
	if address, err := netip.ParseAddr(host); err == nil {
		return netip.AddrPortFrom(address.Unmap(), uint16(number)).String(), true
	}
	return net.JoinHostPort(strings.ToLower(host), strconv.FormatUint(number, 10)), true
}

// unixEndpoint decodes the endpoint of a Unix socket into its path.
func unixEndpoint(to *string) func(value) {
	return func(v value) {
		text, _ := v.Text()
		if endpoint, ok := parseEndpoint(text); ok && endpoint.Network == "unix" {
			*to = endpoint.Address
		} else {
			v.Fail(fmt.Sprintf("value %s: accepted: unix:///PATH", v.QuotedSource()))
		}
	}
}
