package sameorigin

import (
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// NamesLoopback reports whether the host of a request, with or without a port, is a
// loopback address or localhost. Only old clients name none; browsers always do.
func NamesLoopback(host string) bool {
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

// FromOtherSite reports whether a browser made the request for a page of another site.
// Others than browsers do not send these headers.
func FromOtherSite(header http.Header) bool {
	if header.Get("Origin") != "" { // a GET of the console itself has none
		return true
	}
	site := header.Get("Sec-Fetch-Site")
	return site != "" && site != "none" && site != "same-origin"
}
