package northbound

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestPingInsideAGroupIsBetweenTwoNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := pingAmong(t, &sidecars{})
		for _, from := range []string{"a", "a/1", "a/2"} {
			if response, err := client.Ping(t.Context(), &slimcppb.PingRequest{From: from, To: "a"}); err != nil || response.GetFromNode() == response.GetToNode() {
				t.Errorf("from %s: %v, %v", from, response, err)
			}
		}
	})
}

func TestPingDoesNotTakeTheNameOfAnApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, nodes := newFleet(t, mesh()), &sidecars{apps: map[string]int{}}
		for _, id := range []string{"a/1", "b/1"} {
			f.register(id, inner())
			f.apply(&slimcppb.Command{Payload: &slimcppb.Command_HoldSession{HoldSession: &slimcppb.HoldSession{Session: f.sessions[id].name}}})
		}
		f.announce("a/1", "svc")
		options := f.options()
		options.Nodes = nodes
		_, err := slimcppb.NewSidecarServiceClient(dial(t, options).connection).Ping(t.Context(), &slimcppb.PingRequest{From: "a", To: "b", ToName: "org/ns/svc"})
		if !strings.Contains(fmt.Sprint(err), "an application has that name") || len(nodes.apps) > 0 {
			t.Errorf("the ping gives %v, and has made applications at %v", err, nodes.apps)
		}
	})
}
