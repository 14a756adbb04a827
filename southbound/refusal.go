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
	st.log.Warn("registration refused", "reason", reason)
	st.countRefusal(reason)
	st.notifyIfEvicted()
	for _, denied := range []error{errDenied, fsm.ErrEvicted, fsm.ErrNoSecret, fsm.ErrReplayed} {
		if errors.Is(reason, denied) {
			return fmt.Errorf("%w: %w", errDenied, reason)
		}
	}
	return fmt.Errorf("%w: %w", errBadRegistration, reason)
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
