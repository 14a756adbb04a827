package server

import (
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/slim-cp/slim-cp/admin"
	"github.com/slim-cp/slim-cp/console"
)

// listenAdmin serves the admin listener, before there is anything to watch: who starts
// replicas must see that this one lives while it reads its state. One that nobody asked
// for is left out if its address is in use.
func (s *Server) listenAdmin() error {
	settings := s.settings.Admin
	if !settings.Enabled {
		return nil
	}
	listener, err := listenNorth(settings.Endpoint.Network, settings.Endpoint.Address)
	switch {
	case err != nil && settings.Named:
		return fmt.Errorf("admin.endpoint: %w", err)
	case err != nil:
		s.logger.Warn("there is no admin listener: its default endpoint cannot be used, name another one in admin.endpoint, or set admin.enabled to false",
			"endpoint", settings.Endpoint, "error", err)
		return nil
	}
	s.admin = admin.Serve(listener, admin.Options{
		Live: s.liveness, Ready: s.probedReadiness, Metrics: s.metrics, Logger: s.logger.Named("admin"), Limit: s.plan.Admin,
		Authorize: s.authorizeAdmin, TLS: s.adminTLS, Console: console.Files(),
		ConsoleAPI:   http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.console.ServeHTTP(w, r) }), // set before anybody is authorized
		ConsoleAudit: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.console.Audit().ServeHTTP(w, r) }),
	})
	s.metrics.MustRegister(s.admin.Connections().Collectors("admin")...)
	s.logger.Info("admin listener", "endpoint", listener.Addr(), "console", "/console/",
		"access_as", s.settings.Northbound[adminFollows(s.settings)].Key)
	return nil
}

// closeAdmin ends the admin listener, the last thing that a replica does.
func (s *Server) closeAdmin() error {
	if s.admin == nil {
		return nil
	}
	if err := s.admin.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("admin: %w", err)
	}
	return nil
}
