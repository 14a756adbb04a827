package server

import (
	"errors"
	"fmt"

	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/spire"
)

// useSPIRE asks the agent that judges nodes' tokens, if the file names one.
func (s *Server) useSPIRE() error {
	registration := s.settings.RegistrationAuth
	if registration.Type != config.RegistrationSPIRE {
		return nil
	}
	if registration.SocketPath == config.Keep {
		return errors.New(`topology.registration_auth.socket_path: "keep" is for topology apply: a replica's own file names the socket`)
	}
	agent, err := s.agents.Agent(registration.SocketPath)
	if err != nil {
		return fmt.Errorf("topology.registration_auth: %w", err)
	}
	s.svids = nodeSVIDs{spire.NewNodes(agent, registration.MatchNodeID)}
	return nil
}

// nodeSVIDs tells southbound what an agent has not said yet.
type nodeSVIDs struct{ *spire.Nodes }

// Prove implements southbound.SVIDs.
func (n nodeSVIDs) Prove(group, node, token string) (string, error) {
	id, err := n.Nodes.Prove(group, node, token)
	if errors.Is(err, spire.ErrUnavailable) {
		err = fmt.Errorf("%w: %w", southbound.ErrAuthUnavailable, err)
	}
	return id, err
}

// withoutSPIRE says why the tokens of nodes cannot be judged, "" if they can or need not
// be: nodes must not come then, since one that is refused is lost.
func (s *Server) withoutSPIRE() string {
	if s.store.View().Fleet().GetRegistrationAuth() != fsm.SPIREAuth {
		return ""
	}
	nodes, ok := s.svids.(nodeSVIDs)
	if !ok {
		return "nodes register with SPIRE since this replica was started: restart it with topology.registration_auth in its file"
	}
	return nodes.Problem()
}
