package northbound

import (
	"fmt"
	"strings"
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// States in which the fleet is converged, and status must still say something.

func TestAnIDThatStaysAtTwoNodesGetsAWarning(t *testing.T) {
	const words = "instances of org/ns/svc at nodes a/1 and b/1 have the same id"
	id, secondID := strings.Repeat("x", 16), strings.Repeat("y", 16)
	for name, c := range map[string]struct {
		change func(*fleet)
		want   int
	}{
		"for a minute": {func(f *fleet) { f.pass(time.Minute) }, 1},
		"for a moment": {func(f *fleet) { f.pass(50 * time.Second) }, 0},
		"one is down":  {func(f *fleet) { f.pass(time.Minute); f.lose("b/1") }, 0},
		"a channel": {func(f *fleet) {
			f.announceInstance("a/1", "svc", secondID)
			f.announceInstance("b/1", "svc", secondID)
			f.pass(time.Minute)
		}, 0},
	} {
		f := serviceFleet(t, "ab", "", pairsSegment("all", "ab"))
		f.announceInstance("a/1", "svc", id)
		f.announceInstance("b/1", "svc", id)
		if c.change(f); len(f.findingsWith(words)) != c.want {
			t.Errorf("%s: %v", name, f.diagnosis().Findings.Texts())
		}
	}
}

func TestWhichSharedIDsGetNoWarning(t *testing.T) {
	const words = "have the same id"
	share := func(f *fleet, service, id string) {
		f.announceInstance("a/1", service, id)
		f.announceInstance("b/1", service, id)
	}
	for name, c := range map[string]struct {
		change func(*fleet)
		want   int
	}{
		"a reserved id": {func(f *fleet) { share(f, "svc", strings.Repeat("\xff", 15)+"\xfe") }, 0},
		"a withdrawal that is not verified yet": {func(f *fleet) {
			name, session := appName("svc"), f.sessions["b/1"]
			name.InstanceId = []byte(strings.Repeat("x", 16))
			share(f, "svc", string(name.GetInstanceId()))
			session.sequence++
			f.do(&slimcppb.Announce{Session: session.name, Sequence: session.sequence, Changes: []*slimcppb.NameChange{{Name: name, Withdraw: true}}})
		}, 0},
		"those beyond 200 services": {func(f *fleet) {
			for i := range 201 {
				share(f, fmt.Sprint("svc-", i), strings.Repeat("x", 16))
			}
		}, 200},
	} {
		f := serviceFleet(t, "ab", "", pairsSegment("all", "ab"))
		c.change(f)
		if f.pass(time.Minute); len(f.findingsWith(words)) != c.want {
			t.Errorf("%s: %d warnings, want %d", name, len(f.findingsWith(words)), c.want)
		}
	}
}

func TestAFailedReplicaGetsANote(t *testing.T) {
	f := working(t)
	f.do(&slimcppb.RecordReplica{ReplicaId: "cp-3-00000003", BootId: "boot", Schema: f.view().ActiveSchema()})
	for _, failure := range []string{"cannot be reached: no connection", ""} {
		f.do(&slimcppb.MarkReplica{ReplicaId: "cp-3-00000003", Failure: failure})
		status := f.convergence()
		noted := strings.Contains(strings.Join(status.GetFailedReplicas().GetMessages(), ""), "replica cp-3 is out of service: "+failure)
		if noted != (failure != "") || !status.GetConverged() || len(status.GetWarnings()) > 0 {
			t.Errorf("with the failure %q: %v", failure, status)
		}
	}
}
