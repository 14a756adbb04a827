package propose

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/internal/errs"
)

// When a replica stops, all who wait for a leader that does not answer are told at
// once, however many wait: more than one call to the leader takes.
func TestForwarderAnswersAllWhenItStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		forwarder := newForwarder(func(ctx context.Context, _ func(context.Context, *grpc.ClientConn) error) error {
			<-ctx.Done()
			return &errs.UnknownOutcomeError{Cause: ctx.Err()}
		})
		const waiting = (maxBatchesInFlight + 2) * MaxEntryCommands
		outcomes := make(chan outcome, waiting)
		for range waiting {
			go func() {
				outcomes <- forwarder.forwardAndWait(context.Background(), &proposal{encoded: []byte("command")})
			}()
		}
		synctest.Wait()
		began := time.Now()
		forwarder.stop(errs.ErrShutdown)
		synctest.Wait()
		if len(outcomes) != waiting || time.Since(began) > 0 {
			t.Fatalf("%d of %d were answered, after %s", len(outcomes), waiting, time.Since(began))
		}
		sent := 0
		for range waiting {
			switch out := <-outcomes; {
			case errors.Is(out.err, errs.ErrUnknownOutcome):
				sent++
			case !errors.Is(out.err, errs.ErrShutdown):
				t.Fatalf("told %v", out.err)
			}
		}
		if sent > maxBatchesInFlight*MaxEntryCommands {
			t.Errorf("the outcome of %d is called unknown, at most %d were sent", sent, maxBatchesInFlight*MaxEntryCommands)
		}
	})
}
