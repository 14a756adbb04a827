package southbound

import (
	"errors"
	"fmt"

	"github.com/slim-cp/slim-cp/fsm"
)

// maxRejected bounds the remembered nodes that the leader refused after they were answered.
const maxRejected = 1000

// recordRefusal logs and counts a refusal, and returns the error that ends the node's stream.
func (st *stream) recordRefusal(reason error) error {
	st.reportRefusal("registration refused", reason)
	st.notifyIfEvicted(reason)
	if isAuthFailure(reason) || errors.Is(reason, fsm.ErrEvicted) {
		return fmt.Errorf("%w: %w", errDenied, reason)
	}
	return fmt.Errorf("%w: %w", errBadRegistration, reason)
}

// isAuthFailure reports whether a refused client has failed to prove its group.
func isAuthFailure(reason error) bool {
	return errors.Is(reason, errDenied) || errors.Is(reason, fsm.ErrNoSecret) || errors.Is(reason, fsm.ErrReplayed)
}

// reasonForNode returns the text that tells a node why it is refused. For a client that has not proved
// its group, the text depends only on what the client has sent, and on whether nodes authenticate
// (protocol A6). The texts for the cases that upstream's control plane has are upstream's.
func (st *stream) reasonForNode(reason error) string {
	switch r := st.registration; {
	case errors.Is(reason, errFirstMessage):
		return "expected RegisterNodeRequest as the first message"
	case r.parseErr != nil:
		return r.parseErr.Error()
	case isAuthFailure(reason) && r.credentials.Group == "":
		return "domain_name is required"
	case isAuthFailure(reason):
		return "domain authentication failed"
	case errors.Is(reason, fsm.ErrEvicted):
		return "the node or its domain is evicted"
	}
	return "registration failed, retry later"
}

// wasRejectedByLeader reports whether a leader refused the node after it was answered. Its next registration is
// then not answered before a leader has decided (protocol A5).
func (s *Service) wasRejectedByLeader(nodeID string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.rejectedNodeIDs[nodeID]
	return known
}

func (s *Service) rememberRejected(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.rejectedNodeIDs) < maxRejected {
		s.rejectedNodeIDs[nodeID] = struct{}{}
	}
}

func (s *Service) forgetRejected(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.rejectedNodeIDs, nodeID)
}
