package northbound

import (
	"context"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// WhoAmI returns the name and the role that the listener gives its caller.
func (s *Service) WhoAmI(ctx context.Context, _ *slimcppb.WhoAmIRequest) (*slimcppb.WhoAmIResponse, error) {
	c, _ := caller.FromContext(ctx)
	return &slimcppb.WhoAmIResponse{Name: c.Name, Role: c.Role.String(), Proof: c.AuthMethod.String()}, nil
}
