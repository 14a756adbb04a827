package admin

import (
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// IsLoopbackHost reports whether a request's Host header, with or without a port, is a loopback address
// or localhost. An empty host counts too: only old clients omit it, and browsers never do.
func IsLoopbackHost(host string) bool {
	if host == "" {
		return true
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	if strings.EqualFold(strings.TrimSuffix(host, "."), "localhost") {
		return true
	}
	address, err := netip.ParseAddr(host)
	return err == nil && address.Unmap().IsLoopback()
}

// FromOtherSite reports whether a browser made the request for a page of another web site. Other
// clients do not send the headers that it checks.
func FromOtherSite(header http.Header) bool {
	if header.Get("Origin") != "" { // the console's own GET requests have no Origin
		return true
	}
	site := header.Get("Sec-Fetch-Site")
	return site != "" && site != "none" && site != "same-origin"
}
