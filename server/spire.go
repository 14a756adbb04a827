package server

import (
	"errors"
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth/spire"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/southbound"
)

// connectSPIRE sets up the SPIRE agent that validates nodes' tokens, if the configuration file names one.
func (s *Server) connectSPIRE() error {
	registration := s.settings.RegistrationAuth
	if registration.Type != config.RegistrationSPIRE {
		return nil
	}
	if registration.SocketPath == config.Keep {
		return errors.New(`topology.registration_auth.socket_path: "keep" is for topology apply: a replica's own file names the socket`)
	}
	agent, err := s.spireAgents.Agent(registration.SocketPath)
	if err != nil {
		return fmt.Errorf("topology.registration_auth: %w", err)
	}
	s.svids = nodeSVIDs{spire.NewNodes(agent, registration.MatchNodeID)}
	return nil
}

// nodeSVIDs adapts spire.Nodes to southbound.SVIDs, and reports an agent that is not available yet as
// southbound.ErrAuthUnavailable.
type nodeSVIDs struct{ *spire.Nodes }

// Prove verifies a node's SPIRE token. It implements southbound.SVIDs.
func (n nodeSVIDs) Prove(group, node, token string) (string, error) {
	id, err := n.Nodes.Prove(group, node, token)
	if errors.Is(err, spire.ErrUnavailable) {
		err = fmt.Errorf("%w: %w", southbound.ErrAuthUnavailable, err)
	}
	return id, err
}

// spireProblem returns why the SPIRE tokens of nodes cannot be validated, or "" if they can or need not
// be. Nodes must not be accepted while there is a problem, since a node before 3.6.1 that has no
// sidecar never tries again after a refusal.
func (s *Server) spireProblem() string {
	if s.store.View().Fleet().GetRegistrationAuth() != fsm.SPIREAuth {
		return ""
	}
	nodes, ok := s.svids.(nodeSVIDs)
	if !ok {
		return "nodes register with SPIRE since this replica was started: restart it with topology.registration_auth in its file"
	}
	return nodes.Problem()
}
