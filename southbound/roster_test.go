package southbound_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/southbound/roster"
)

func withRoster(t *testing.T, play func(*testing.T, *rig, *roster.Roster)) {
	t.Helper()
	own := roster.New(roster.Options{ReplicaID: "cp-1", BootID: "boot-1", Address: "cp-1:1", Members: func() []string { return []string{"cp-1"} }})
	runWith(t, southbound.Options{Roster: own, SetTraffic: own.SetTraffic}, func(t *testing.T, r *rig) { play(t, r, own) })
}

// reporting registers a node as a sidecar does.
func (r *rig) reporting(group string, report *slimcppb.SidecarReport) *node {
	n := r.open(true, note.Header, note.New)
	n.send(registerMessage(note.Attach(request(group, "1"), &slimcppb.SidecarNote{Report: report})))
	synctest.Wait()
	return n
}

// expectReplicas compares the addresses in the lists that come within five seconds.
func (n *node) expectReplicas(want string) {
	n.t.Helper()
	<-time.After(5 * time.Second)
	synctest.Wait()
	var got []string
	for len(n.inbox) > 0 {
		for _, replica := range note.OfReplicaAck((<-n.inbox).GetAck()).GetReplicas().GetReplicas() {
			got = append(got, replica.GetSiteAddress())
		}
	}
	if got := strings.Join(got, " "); got != want {
		n.t.Errorf("got %q, want %q", got, want)
	}
}

func TestSidecarGetsEachListOfReplicasOnce(t *testing.T) {
	withRoster(t, func(_ *testing.T, r *rig, own *roster.Roster) {
		current := r.reporting("a", &slimcppb.SidecarReport{Version: "1"})
		current.expectReplicas("cp-1:1")
		own.SetAddress("cp-1:2")
		current.expectReplicas("cp-1:2")
		current.expectReplicas("")
	})
}

func TestReplicaThatLagsSendsNoListOfReplicas(t *testing.T) {
	withRoster(t, func(_ *testing.T, r *rig, _ *roster.Roster) {
		resume := r.replica.stall()
		n := r.reporting("a", &slimcppb.SidecarReport{Version: "1"})
		n.expectReplicas("")
		resume()
		n.expectReplicas("cp-1:1")
	})
}

func TestReportsAreBoundedAndEndWithTheirSession(t *testing.T) {
	withRoster(t, func(t *testing.T, r *rig, own *roster.Roster) {
		r.reporting("b", nil)
		if got := own.Report(r.session("b/1")); got == nil || got.GetVersion() != "" {
			t.Errorf("a sidecar that says nothing has the report %v", got)
		}
		n := r.reporting("a", &slimcppb.SidecarReport{Version: "1\n" + strings.Repeat("x", 1000)})
		session := r.session("a/1")
		if got := own.Report(session).GetVersion(); got != "1?"+strings.Repeat("x", 62) {
			t.Errorf("the version is %q", got)
		}
		n.send(note.NewAckMessage(&slimcppb.SidecarNote{Report: &slimcppb.SidecarReport{WriteFailure: strings.Repeat("\x1b", 1000)}}))
		synctest.Wait()
		if got := own.Report(session).GetWriteFailure(); got != strings.Repeat("?", 512) {
			t.Errorf("the failure is %q", got)
		}
		n.send(note.NewAckMessage(&slimcppb.SidecarNote{NodeGone: true}))
		synctest.Wait()
		if got := own.Report(session); got != nil {
			t.Errorf("the report outlasts the session: %v", got)
		}
	})
}
