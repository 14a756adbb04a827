package server

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/network/admin"
	"github.com/slim-cp/slim-cp/northbound"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// listenerExposure is who can connect to a listener, ordered from the fewest callers to the most.
type listenerExposure int

const (
	socketUsers listenerExposure = iota
	thisHost
	anyHost
)

func exposureOf(listener config.Listener) listenerExposure {
	switch {
	case listener.Endpoint.Network == "unix":
		return socketUsers
	case hasOnlyLocalCallers(listener):
		return thisHost
	}
	return anyHost
}

func adminExposure(settings *config.Config) listenerExposure {
	return exposureOf(config.Listener{Endpoint: settings.Admin.Endpoint})
}

// adminIsMoreExposed reports whether some callers can reach the admin listener but not the other listener.
func adminIsMoreExposed(settings *config.Config, other config.Listener) bool {
	if own := adminExposure(settings); own != anyHost || exposureOf(other) != anyHost {
		return own > exposureOf(other)
	}
	own, _, _ := net.SplitHostPort(settings.Admin.Endpoint.Address) // both addresses were validated with the configuration
	host, _, _ := net.SplitHostPort(other.Endpoint.Address)
	return host != own && host != "" && !net.ParseIP(host).IsUnspecified()
}

// northboundIndexForAdmin returns the index of the northbound listener whose TLS, auth and roles the
// admin listener uses: the first one with the same exposure, or else the most exposed one.
func northboundIndexForAdmin(settings *config.Config) int {
	for _, r := range []listenerExposure{adminExposure(settings), anyHost, thisHost} {
		if at := slices.IndexFunc(settings.Northbound, func(l config.Listener) bool { return exposureOf(l) == r }); at >= 0 {
			return at
		}
	}
	return 0
}

// adminTLS returns the admin listener's TLS settings, which are those of a northbound listener. It
// implements admin.Options.TLS.
func (s *Server) adminTLS(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if s.componentsCreated.Load() {
		if security := s.grpcServers.north[northboundIndexForAdmin(s.settings)].security; security != nil {
			return security.Server().GetConfigForClient(hello)
		}
	}
	return nil, errors.New("the admin listener has no certificate")
}

// authorizeAdmin implements admin.Options.Authorize. A caller gets no more access than the northbound
// listener would give, except that the metrics are open if that listener requires no credentials.
func (s *Server) authorizeAdmin(r *http.Request, from net.Addr, resource admin.Resource) *admin.Refusal {
	at := northboundIndexForAdmin(s.settings)
	north, exposed := s.settings.Northbound[at], adminExposure(s.settings)
	needsCredentials := north.Auth.Type != config.AuthNone || !north.TLS.Insecure && north.TLS.ClientCA.Type != config.SourceNone
	forbidden := func(text string) *admin.Refusal { return &admin.Refusal{Status: http.StatusForbidden, Text: text} }
	switch {
	case !needsCredentials && resource == admin.Metrics:
		return nil
	case (!needsCredentials || north.TLS.Insecure) && adminIsMoreExposed(s.settings, north):
		return forbidden("more callers can reach admin.endpoint than " + north.Key + ".endpoint: bind both to the same address, or use TLS and auth")
	case !needsCredentials && r.TLS == nil && exposed == anyHost && mayBeDNSRebinding(r):
		return forbidden("without auth and TLS, the URL must hold an IP address or a host name without dots")
	case needsCredentials && r.TLS == nil && !north.TLS.Insecure:
		return forbidden("use https, with the credentials of " + north.Key)
	case !s.componentsCreated.Load():
		return &admin.Refusal{Status: http.StatusServiceUnavailable, Text: "this replica is starting"}
	}
	client := &peer.Peer{Addr: from}
	client.LocalAddr, _ = r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if r.TLS != nil {
		client.AuthInfo = credentials.TLSInfo{State: *r.TLS}
	}
	ctx := metadata.NewIncomingContext(peer.NewContext(r.Context(), client), metadata.MD{"authorization": r.Header.Values("Authorization")})
	rules := s.grpcServers.north[at].roles.access.Load()
	rules.Loopback = exposed != anyHost
	role := caller.Reader
	switch resource {
	case admin.Audit:
		role = northbound.NeededRole(slimcppb.ClusterService_ListChanges_FullMethodName)
	case admin.Profiles:
		role = caller.Admin
	}
	return adminRefusalOf(s.operatorService.Authorize(ctx, rules, "admin/"+string(resource), role), north.Auth.Type)
}

// mayBeDNSRebinding reports whether the Host of a request may be an attacker's domain. A web page could
// make its domain resolve to this replica, and so read, through a visitor's browser, data that only the
// network protects. A request with Sec-Fetch-Site is exempt. Browsers send that header only to HTTPS
// and localhost, and no script can set it, so such a request has come through a proxy such as
// kubectl's.
func mayBeDNSRebinding(r *http.Request) bool {
	if r.Header.Get("Sec-Fetch-Site") != "" {
		return false
	}
	host := r.Host
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	_, err := netip.ParseAddr(host)
	return err != nil && strings.Contains(host, ".")
}

func adminRefusalOf(err error, kind config.AuthType) *admin.Refusal {
	refusal := &admin.Refusal{Status: http.StatusServiceUnavailable, Text: status.Convert(err).Message()}
	switch status.Code(err) {
	case codes.OK:
		return nil
	case codes.PermissionDenied:
		refusal.Status = http.StatusForbidden
	case codes.Unauthenticated:
		refusal.Status, refusal.Scheme = http.StatusUnauthorized, "Bearer"
		if kind == config.AuthBasic {
			refusal.Scheme = "Basic"
		}
	}
	return refusal
}
