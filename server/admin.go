package server

import (
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/slim-cp/slim-cp/internal/network/admin"
	"github.com/slim-cp/slim-cp/northbound/console"
)

// listenAdmin starts the admin listener before the replica is opened, since a supervisor must see that
// the process is alive while it reads its state. If the default endpoint cannot be used, it only warns;
// a configured endpoint must work.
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
		Live: s.livenessResults, Ready: s.readinessWithVote, Metrics: s.metrics, Logger: s.logger.Named("admin"), Limit: s.budgetPlan.Admin,
		Authorize: s.authorizeAdmin, TLS: s.adminTLS, Console: console.Files(),
		ConsoleAPI:   http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.console.ServeHTTP(w, r) }), // s.console is set before any request is authorized
		ConsoleAudit: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.console.Audit().ServeHTTP(w, r) }),
	})
	s.metrics.MustRegister(s.admin.Connections().Collectors("admin")...)
	s.logger.Info("admin listener", "endpoint", listener.Addr(), "console", "/console/",
		"access_as", s.settings.Northbound[northboundIndexForAdmin(s.settings)].Key)
	return nil
}

// closeAdmin closes the admin listener, which stays open until the replica has shut down.
func (s *Server) closeAdmin() error {
	if s.admin == nil {
		return nil
	}
	if err := s.admin.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("admin: %w", err)
	}
	return nil
}
