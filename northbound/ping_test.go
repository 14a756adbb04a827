package northbound

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// sidecars take the steps of pings, and count the applications at each node.
type sidecars struct {
	table
	broken string
	apps   map[string]int
}

func (s *sidecars) AskSidecar(ctx context.Context, nodeID string, question *slimcppb.SidecarNote) (*slimcppb.SidecarNote, error) {
	result := &slimcppb.PingResult{}
	switch step := question.GetPing(); {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case nodeID == s.broken:
		result.Problem = "it has no listener for applications"
	case step.GetEnd():
		s.apps[nodeID]--
	case step.GetTo() == nil:
		s.apps[nodeID]++
	}
	return &slimcppb.SidecarNote{PingResult: result}, nil
}

// pingAmong returns the client of a service whose nodes a/1, a/2 and b/1 have the sidecars.
func pingAmong(t *testing.T, nodes *sidecars) slimcppb.SidecarServiceClient {
	t.Helper()
	f := newFleet(t, mesh())
	for _, id := range []string{"a/1", "a/2", "b/1"} {
		f.register(id, inner())
		f.apply(&slimcppb.Command{Payload: &slimcppb.Command_HoldSession{HoldSession: &slimcppb.HoldSession{Session: f.sessions[id].name}}})
	}
	options := f.options()
	options.Nodes, nodes.apps = nodes, map[string]int{}
	return slimcppb.NewSidecarServiceClient(dial(t, options).connection)
}

func TestPingTriesAnotherNodeOfTheGroup(t *testing.T) {
	for broken, want := range map[string]string{"a/1": "a/2", "a/2": "a/1"} {
		synctest.Test(t, func(t *testing.T) {
			response, err := pingAmong(t, &sidecars{broken: broken}).Ping(t.Context(), &slimcppb.PingRequest{From: "a", To: "b"})
			if err != nil || response.GetFromNode() != want {
				t.Errorf("with %s broken: %v, %v", broken, response, err)
			}
		})
	}
}

func TestInterruptedPingEndsItsApplications(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second) // The ping still waits for its routes.
		defer cancel()
		nodes := &sidecars{}
		_, err := pingAmong(t, nodes).Ping(ctx, &slimcppb.PingRequest{From: "a/1", To: "b/1"})
		if synctest.Wait(); err == nil || len(nodes.apps) != 2 || nodes.apps["a/1"] != 0 || nodes.apps["b/1"] != 0 {
			t.Errorf("the ping gives %v, and leaves the applications %v", err, nodes.apps)
		}
	})
}
