package propose

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// elsewhere is a leader that answers each call with the next error. It changes when asked to.
type elsewhere struct {
	answers []error
	calls   int
}

func (*elsewhere) LeadsElsewhere() bool { return true }
func (*elsewhere) NoStateError() error  { return errs.ErrNoLeader }

func (l *elsewhere) Call(context.Context, func(context.Context, *grpc.ClientConn) error) error {
	l.calls++
	return l.answers[l.calls-1]
}

func (l *elsewhere) RetryUntil(_ context.Context, done func() bool) bool {
	for !done() {
		if l.calls == len(l.answers) {
			return false
		}
	}
	return true
}

func TestWhenAProposalIsRepeated(t *testing.T) {
	unknown := &errs.UnknownOutcomeError{Cause: errors.New("cut off")}
	for name, c := range map[string]struct {
		requestID string
		answers   []error
		calls     int
		want      error
	}{
		"surely not proposed":    {"", []error{errs.ErrNoLeader, errs.ErrNotLeader, errs.ErrTooLarge}, 3, errs.ErrTooLarge},
		"until the time is over": {"", []error{errs.ErrNoLeader, errs.ErrNoLeader}, 2, errs.ErrNoLeader},
		"refused":                {"id", []error{errs.ErrOverloaded, errs.ErrNoLeader}, 1, errs.ErrOverloaded},
		"unknown":                {"", []error{unknown, errs.ErrNoLeader}, 1, errs.ErrUnknownOutcome},
		"unknown with a request id stays unknown": {"id", []error{unknown, errs.ErrNoLeader, errs.ErrOverloaded}, 3, errs.ErrUnknownOutcome},
	} {
		store := fsm.New()
		store.Apply(1, 1, &slimcppb.Entry{Commands: []*slimcppb.Command{{
			TimeUnixNanos: 1, Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}},
		}}})
		proposer, leader := NewProposer(nil, store, time.Now, nil), &elsewhere{answers: c.answers}
		router := NewRouter(proposer, leader)
		command := &slimcppb.Command{RequestId: c.requestID, Payload: &slimcppb.Command_Note{Note: &slimcppb.Note{}}}
		if _, err := router.Propose(t.Context(), command, false); !errors.Is(err, c.want) || leader.calls != c.calls {
			t.Errorf("%s: %v after %d attempts", name, err, leader.calls)
		}
		if proposals, bytes := proposer.InFlight(); proposals != 0 || bytes != 0 {
			t.Errorf("%s: %d proposals and %d bytes are still counted", name, proposals, bytes)
		}
		router.Stop(errs.ErrShutdown)
		proposer.Drain()
	}
}
