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

	"github.com/slim-cp/slim-cp/admin"
	"github.com/slim-cp/slim-cp/caller"
	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/northbound"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// reach orders listeners by who can connect to them.
type reach int

const (
	socketUsers reach = iota
	thisHost
	anyHost
)

func reachOf(listener config.Listener) reach {
	switch {
	case listener.Endpoint.Network == "unix":
		return socketUsers
	case onlyLocal(listener):
		return thisHost
	}
	return anyHost
}

func adminReach(settings *config.Config) reach {
	return reachOf(config.Listener{Endpoint: settings.Admin.Endpoint})
}

// isWider reports whether callers can reach the admin listener who cannot reach another one.
func isWider(settings *config.Config, other config.Listener) bool {
	if own := adminReach(settings); own != anyHost || reachOf(other) != anyHost {
		return own > reachOf(other)
	}
	own, _, _ := net.SplitHostPort(settings.Admin.Endpoint.Address) // both were checked
	host, _, _ := net.SplitHostPort(other.Endpoint.Address)
	return host != own && host != "" && !net.ParseIP(host).IsUnspecified()
}

// adminFollows returns the position of the northbound listener whose TLS, auth and roles
// the admin listener uses: the first that the same callers can reach, or else the widest.
func adminFollows(settings *config.Config) int {
	for _, r := range []reach{adminReach(settings), anyHost, thisHost} {
		if at := slices.IndexFunc(settings.Northbound, func(l config.Listener) bool { return reachOf(l) == r }); at >= 0 {
			return at
		}
	}
	return 0
}

// adminTLS implements admin.Options.TLS.
func (s *Server) adminTLS(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if s.opened.Load() {
		if security := s.grpcServers.north[adminFollows(s.settings)].security; security != nil {
			return security.Server().GetConfigForClient(hello)
		}
	}
	return nil, errors.New("the admin listener has no certificate")
}

// authorizeAdmin implements admin.Options.Authorize. Nobody gets more than the northbound
// listener would give, except for the metrics of a replica that asks nobody for credentials.
func (s *Server) authorizeAdmin(r *http.Request, from net.Addr, resource admin.Resource) *admin.Refusal {
	at := adminFollows(s.settings)
	north, exposed := s.settings.Northbound[at], adminReach(s.settings)
	asks := north.Auth.Type != config.AuthNone || !north.TLS.Insecure && north.TLS.ClientCA.Type != config.SourceNone
	forbidden := func(text string) *admin.Refusal { return &admin.Refusal{Status: http.StatusForbidden, Text: text} }
	switch {
	case !asks && resource == admin.Metrics:
		return nil
	case (!asks || north.TLS.Insecure) && isWider(s.settings, north):
		return forbidden("more callers can reach admin.endpoint than " + north.Key + ".endpoint: bind both to the same address, or use TLS and auth")
	case !asks && r.TLS == nil && exposed == anyHost && mayBeRebound(r):
		return forbidden("without auth and TLS, the URL must hold an IP address or a host name without dots")
	case asks && r.TLS == nil && !north.TLS.Insecure:
		return forbidden("use https, with the credentials of " + north.Key)
	case !s.opened.Load():
		return &admin.Refusal{Status: http.StatusServiceUnavailable, Text: "this replica is starting"}
	}
	client := &peer.Peer{Addr: from}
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
	return refusalOf(s.operators.Authorize(ctx, rules, "admin/"+string(resource), role), north.Auth.Type)
}

// mayBeRebound reports whether the Host of a request may be a stranger's domain. His page
// could have it resolve to this replica, and read through a browser what only the network
// protects. Browsers send Sec-Fetch-Site only to HTTPS and localhost, and no script can set it:
// such a request has come through a proxy, like that of kubectl.
func mayBeRebound(r *http.Request) bool {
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

func refusalOf(err error, kind config.AuthType) *admin.Refusal {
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
