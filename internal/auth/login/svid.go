package login

import (
	"context"
	"errors"
	"fmt"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/auth/spire"
	"github.com/slim-cp/slim-cp/internal/config"
)

// svidVerifier verifies JWT-SVIDs.
type svidVerifier struct{ callers *spire.Callers }

func newSVIDVerifier(key string, settings config.SPIRE, agents *spire.Agents) (svidVerifier, error) {
	agent, err := agents.Agent(settings.SocketPath)
	if err != nil {
		return svidVerifier{}, fmt.Errorf("%s: %w", key, err)
	}
	return svidVerifier{spire.NewCallers(agent, settings.JWTAudiences, settings.TrustDomains)}, nil
}

func (s svidVerifier) verify(_ context.Context, token string) (caller.Caller, error) {
	id, err := s.callers.Verify(token)
	switch {
	case errors.Is(err, spire.ErrUnavailable):
		return caller.Caller{}, fmt.Errorf("%w: %w", ErrLater, err)
	case errors.Is(err, spire.ErrExpired):
		return caller.Caller{}, fmt.Errorf("%w: %w", ErrRefused, ErrExpired)
	case err != nil:
		return caller.Caller{}, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return caller.Caller{Name: id, Names: []string{id}, AuthMethod: caller.SPIRE}, nil
}
