package northbound

import (
	"context"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ListChanges returns the audit list, which the state keeps: the latest changes that callers requested,
// the oldest first.
func (s *Service) ListChanges(ctx context.Context, _ *slimcppb.ListChangesRequest) (*slimcppb.ListChangesResponse, error) {
	view, err := s.viewForCall(ctx)
	if err != nil {
		return nil, err
	}
	answer := &slimcppb.ListChangesResponse{}
	for _, change := range view.History() {
		answer.Changes = append(answer.Changes, change.Proto())
	}
	return answer, nil
}
