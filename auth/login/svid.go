package login

import (
	"context"
	"errors"
	"fmt"

	"github.com/slim-cp/slim-cp/caller"
	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/spire"
)

// svids verifies JWT-SVIDs.
type svids struct{ callers *spire.Callers }

func newSVIDs(key string, settings config.SPIRE, agents *spire.Agents) (svids, error) {
	agent, err := agents.Agent(settings.SocketPath)
	if err != nil {
		return svids{}, fmt.Errorf("%s: %w", key, err)
	}
	return svids{spire.NewCallers(agent, settings.JWTAudiences, settings.TrustDomains)}, nil
}

func (s svids) verify(_ context.Context, token string) (caller.Caller, error) {
	id, err := s.callers.Verify(token)
	switch {
	case errors.Is(err, spire.ErrUnavailable):
		return caller.Caller{}, fmt.Errorf("%w: %w", ErrLater, err)
	case errors.Is(err, spire.ErrExpired):
		return caller.Caller{}, fmt.Errorf("%w: %w", ErrRefused, ErrExpired)
	case err != nil:
		return caller.Caller{}, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return caller.Caller{Name: id, Names: []string{id}, Proof: caller.SPIRE}, nil
}
