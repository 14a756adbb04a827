package liveness

import (
	"bytes"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

func TestGraceStartsAfterTheElectionGrace(t *testing.T) {
	for lostAfter, want := range map[time.Duration]time.Duration{4 * time.Second: 9 * time.Second, time.Minute: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			log, _ := statetest.NewLinked(t, &slimcppb.Graces{DepartureMs: 3000})
			departed := make(chan time.Time, 8)
			var tracker *Tracker
			tracker = New(Options{
				View: log.View, Logger: hclog.NewNullLogger(), ElectionGrace: 10 * time.Second,
				CheckAfter: func(id string, delay time.Duration) { time.AfterFunc(delay, func() { tracker.Check(id) }) },
				Propose: func(_ string, command *slimcppb.Command) {
					if command.GetDepartNode().GetNodeId() == "a/x" {
						departed <- time.Now()
					}
				},
			})
			lost := <-time.After(lostAfter)
			log.MustApply(&slimcppb.SessionLost{Session: statetest.Session("a/x"), Reason: slimcppb.LossReason_LOSS_REASON_ENDED})
			tracker.Follow(fsm.Changes{Nodes: []string{"a/x"}}, log.View())
			if got := (<-departed).Sub(lost); got != want {
				t.Errorf("lost %v after the election, it departs %v later, want %v", lostAfter, got, want)
			}
		})
	}
}

func TestCheckByAnOlderViewEndsNoAbsence(t *testing.T) {
	log, _ := statetest.NewLinked(t, nil)
	older := log.View()
	tracker := New(Options{View: func() *fsm.View { return older }, CheckAfter: func(string, time.Duration) {}})
	log.MustApply(&slimcppb.SessionLost{Session: statetest.Session("a/x")})
	tracker.Follow(fsm.Changes{Nodes: []string{"a/x"}}, log.View())
	if tracker.Check("a/x"); tracker.AbsenceCount() != 1 {
		t.Error("the node would never depart")
	}
	if tracker.Follow(fsm.Changes{All: true}, fsm.New().View()); tracker.AbsenceCount() != 0 {
		t.Error("a node that is gone is still tracked")
	}
}

func TestRouteWhoseConfirmationWaitedIsNotLacking(t *testing.T) {
	log, link := statetest.NewLinked(t, nil)
	log.MustApply(&slimcppb.NodeReconciled{NodeId: link.SourceNode, Session: statetest.Session(link.SourceNode), Index: log.View().Index() - 1})
	node, _ := log.View().Node(link.SourceNode)
	set := map[mirror.Key]struct{}{{LinkID: link.ID, Name: statetest.Name.Key()}: {}}
	if !lacksRoutes(log.View(), node, nil) || lacksRoutes(log.View(), node, set) {
		t.Error("the last mirror does not decide")
	}
}

// One batch of changes may have both a node's return and the end of its new session.
func TestEachLostSessionBeginsANewAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, _ := statetest.NewLinked(t, nil)
		tracker := New(Options{View: log.View, CheckAfter: func(string, time.Duration) {}})
		log.MustApply(&slimcppb.SessionLost{Session: statetest.Session("a/x")})
		tracker.Follow(fsm.Changes{Nodes: []string{"a/x"}}, log.View())
		<-time.After(time.Second)
		second := statetest.Session("a/x")
		second.Counter++
		log.MustApply(&slimcppb.RegisterNode{Session: second, Group: "a", Node: "x"})
		log.MustApply(&slimcppb.SessionLost{Session: second})
		tracker.Follow(fsm.Changes{Nodes: []string{"a/x"}}, log.View())
		if away, _ := tracker.absenceOf("a/x"); time.Since(away.since) != 0 {
			t.Errorf("%v of its grace are used up", time.Since(away.since))
		}
	})
}

func TestNewGracesOrPathsHaveAbsentNodesChecked(t *testing.T) {
	log, _ := statetest.NewLinked(t, nil)
	var checked string
	tracker := New(Options{View: log.View, CheckAfter: func(id string, _ time.Duration) { checked = id }})
	log.MustApply(&slimcppb.SessionLost{Session: statetest.Session("a/x")})
	tracker.Follow(fsm.Changes{Nodes: []string{"a/x"}}, log.View())
	for what, changes := range map[string]fsm.Changes{"graces": {Fleet: true}, "paths": {Trees: true}, "secrets": {Secrets: true}} {
		checked = ""
		if tracker.Follow(changes, log.View()); checked != "a/x" {
			t.Errorf("after a change of %s, %q is checked", what, checked)
		}
	}
}

func TestNodesThatKeepReturningDoNotDelayADepartureForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker, lost := New(Options{}), fsm.SessionName{ReplicaID: "lost", Counter: 1}
		away := absence{session: lost, since: time.Now(), mayBeOnlyDisconnected: true}
		<-time.After(maxReturnWait - time.Second)
		tracker.OnRegistered("a/y", fsm.SessionName{ReplicaID: "other", Counter: 1}, lost)
		if got := tracker.graceEndsAt(away, time.Second).Sub(away.since); got != maxReturnWait {
			t.Errorf("it departs after %v, want %v", got, maxReturnWait)
		}
	})
}

// A sibling may answer when the node has returned and is away again.
func TestEvidenceOfAnEarlierAbsenceIsDropped(t *testing.T) {
	tracker := New(Options{})
	tracker.absences["a/x"] = absence{session: fsm.SessionName{Counter: 2}}
	earlier := &fsm.Node{ID: "a/x", LastSession: fsm.LostSession{Name: fsm.SessionName{Counter: 1}}}
	tracker.updateAbsence(earlier, func(a *absence) { a.siblingPoll.report.hasNoConnectionToNode = true })
	if away, _ := tracker.absenceOf("a/x"); away.siblingPoll.report.hasNoConnectionToNode {
		t.Error("the old answer counts against the node")
	}
}

// A new leader's mirrors are empty, and a node that is cut off must not depart for that.
func TestALinkIsNotDownUntilItsOtherEndHasBeenListed(t *testing.T) {
	_, link := statetest.NewLinked(t, nil)
	otherEnd := mirror.New()
	withMirror := func(_ string, read func(*mirror.Mirror)) { read(otherEnd) }
	tracker := New(Options{Evidence: EvidenceSources{WithMirror: withMirror}})
	for _, listed := range []bool{false, true} {
		otherEnd.ListsWereRead = listed
		if seen := tracker.linkStateAtOtherEnd(link, link.SourceNode); seen.down != listed {
			t.Errorf("the other end is listed: %v; the link is down: %v", listed, seen.down)
		}
	}
}

// A batch that takes long makes the next one larger, so a cost for each pair of nodes would stop all routing.
func TestNodesThatConnectTogetherHaveAnAbsentSiblingCheckedOnce(t *testing.T) {
	log, _ := statetest.NewLinked(t, nil)
	checks := map[string]int{}
	tracker := New(Options{View: log.View, CheckAfter: func(id string, _ time.Duration) { checks[id]++ }})
	var changes fsm.Changes
	for _, group := range []string{"a", "b"} {
		log.MustApply(&slimcppb.SessionLost{Session: statetest.Session(group + "/n1")})
		for _, node := range []string{"new-1", "new-2", "new-3"} {
			id := group + "/" + node
			log.MustApply(&slimcppb.RegisterNode{Session: statetest.Session(id), Group: group, Node: node})
			changes.Nodes = append(changes.Nodes, id)
		}
	}
	tracker.Follow(changes, log.View())
	if want := map[string]int{"a/n1": 1, "b/n1": 1}; !maps.Equal(checks, want) {
		t.Errorf("the checks are %v, want %v", checks, want)
	}
}

func TestTheGraceOfANodeEndsWithItsSecret(t *testing.T) {
	secret := func(letter string) *slimcppb.GroupSecret {
		return &slimcppb.GroupSecret{Group: "a", Secret: bytes.Repeat([]byte(letter), fsm.MinSecretBytes)}
	}
	for keepOld, want := range map[time.Duration]time.Duration{0: 0, time.Minute: time.Minute, 2 * time.Hour: time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			log, session := statetest.New(t, nil), statetest.Session("a/x")
			log.MustApply(&slimcppb.SetFleetConfig{Config: &slimcppb.FleetConfig{RegistrationAuth: fsm.SharedSecret, Graces: &slimcppb.Graces{DepartureMs: 3_600_000}}})
			log.MustApply(&slimcppb.AddGroup{Secret: secret("1")})
			credential := fsm.SharedSecret + ":" + auth.Fingerprint(secret("1").GetSecret())
			log.MustApply(&slimcppb.RegisterNode{Session: session, Group: "a", Node: "x", TokenHash: []byte{1}, Credential: credential})
			log.MustApply(&slimcppb.SessionLost{Session: session, Reason: slimcppb.LossReason_LOSS_REASON_ENDED})
			log.MustApply(&slimcppb.AddGroup{Secret: secret("2"), KeepOldNanos: int64(keepOld)})

			start, departed := time.Now(), make(chan time.Time, 8)
			var tracker *Tracker
			tracker = New(Options{
				View: log.View, Logger: hclog.NewNullLogger(),
				CheckAfter: func(id string, delay time.Duration) { time.AfterFunc(delay, func() { tracker.Check(id) }) },
				Propose: func(_ string, command *slimcppb.Command) {
					if command.GetDepartNode() != nil {
						departed <- time.Now()
					}
				},
			})
			tracker.Follow(fsm.Changes{Nodes: []string{"a/x"}}, log.View())
			if got := (<-departed).Sub(start); got != want {
				t.Errorf("with the old secret kept for %v, it departs after %v, want %v", keepOld, got, want)
			}
		})
	}
}
