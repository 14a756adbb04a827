package sidecar_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// describe asks the sidecar, while its node answers with some connections.
func (r *rig) describe(node *end, entries ...*controllerpb.ConnectionEntry) *slimcppb.SiteStatus {
	r.t.Helper()
	described := make(chan *slimcppb.SiteStatus)
	go func() { described <- r.Describe(r.t.Context()) }()
	answerList(node, entries...)
	return within(r.t, described)
}

func answerList(node *end, entries ...*controllerpb.ConnectionEntry) {
	node.t.Helper()
	request := node.next()
	for request.GetConnectionListRequest() == nil {
		request = node.next()
	}
	list := &controllerpb.ConnectionListResponse{OriginalMessageId: request.GetMessageId(), Entries: entries, Done: true}
	node.send(&message{Payload: &controllerpb.ControlMessage_ConnectionListResponse{ConnectionListResponse: list}})
}

func expectFindings(t *testing.T, site *slimcppb.SiteStatus, causes ...string) {
	t.Helper()
	if len(site.GetFindings()) != len(causes) {
		t.Fatalf("want %q in %v", causes, site)
	}
	for i, finding := range site.GetFindings() {
		if !strings.Contains(finding.GetCause(), causes[i]) || finding.GetRemedy() == "" {
			t.Errorf("want %q in %v", causes[i], finding)
		}
	}
}

func TestSiteDescribesItself(t *testing.T) {
	var (
		application = &controllerpb.ConnectionEntry{ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_EDGE}
		peer        = &controllerpb.ConnectionEntry{ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_PEER}
		dialled     = &controllerpb.ConnectionEntry{
			ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE, ConfigData: `{"endpoint": "https://hub.example.org"}`,
		}
	)
	withRig(t, func(t *testing.T, r *rig) {
		expectFindings(t, r.Describe(t.Context()), "not connected to its sidecar")
		node, kill := r.connect(&controllerpb.RegisterNodeRequest{DomainName: new("berlin"), NodeId: "n"})
		replica, _ := r.accept()
		expectFindings(t, r.describe(node, dialled), "no replica has served the node yet")
		replica.send(answer(false))
		expectFindings(t, r.describe(node), "refused the registration", "has no link")

		replica, _ = r.accept()
		attach(replica, node)
		site := r.describe(node, application, dialled)
		expectFindings(t, site)
		if site.GetNode().GetNodeId() != "berlin/n" || site.GetNode().GetApplications() != 1 || !site.GetReplica().GetAttached() ||
			site.GetLinks()[0].GetAddress() != "hub.example.org:443" || site.GetLastError().GetReason() != slimcppb.Reason_REASON_NODE_REFUSED {
			t.Errorf("the site is %v", site)
		}
		expectFindings(t, r.describe(node, application), "has no link")
		expectFindings(t, r.describe(node, peer))
		expectFindings(t, r.Describe(t.Context()), "has not answered")

		kill()
		if synctest.Sleep(5 * time.Second); !strings.Contains(r.Describe(t.Context()).GetLastError().GetCause(), "crashed or hung") {
			t.Errorf("the site is %v", r.Describe(t.Context()))
		}
	})
}

func TestStopIsCleanOnlyIfTheNodeAnswers(t *testing.T) {
	for _, answers := range []bool{true, false} {
		withRig(t, func(t *testing.T, r *rig) {
			node, kill := r.connect(&controllerpb.RegisterNodeRequest{})
			replica, _ := r.accept()
			replica.send(answer(true))
			returned := make(chan error)
			go func() { _, err := r.StepAside(t.Context()); returned <- err }()
			if answers {
				answerList(node)
			}
			_ = within(t, returned)
			if answers { // The sidecar ends the stream of the other, whose last words must not count.
				kill()
			}
			gone := note.Of(replica.next().GetAck())
			for range 10 { // Other messages may come first.
				if !gone.GetNodeGone() {
					gone = note.Of(replica.next().GetAck())
				}
			}
			if !gone.GetNodeGone() || gone.GetNodeFailed() == answers {
				t.Errorf("the node answers: %t; the replica is told %v", answers, gone)
			}
		})
	}
}

// None of these is a reason for the watchdog.
func TestSidecarIsNotStuckWithoutANodeOrAReplica(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		expectAlive := func() {
			t.Helper()
			for range 60 {
				if bubble.Pass(10 * time.Second); r.WhyStuck() != "" {
					t.Fatal(r.WhyStuck())
				}
			}
		}
		expectAlive()
		_, kill := r.connect(&controllerpb.RegisterNodeRequest{})
		expectAlive() // Each attempt times out.
		kill()
		expectAlive()
	})
}

func TestRegistrationRepeatsACleanStopUntilAReplicaHasServedTheNode(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		run := func(wantClean, isServed, stopsCleanly bool) {
			t.Helper()
			node, kill := r.connect(&controllerpb.RegisterNodeRequest{})
			replica, registration := r.accept()
			if got := note.Of(registration).GetFollowsCleanStop(); got != wantClean {
				t.Fatalf("the registration follows a clean stop: %t", got)
			}
			if replica.send(answer(true)); isServed {
				replica.send(note.NewAckMessage(&slimcppb.SidecarNote{Terms: &slimcppb.HoldTerms{}}))
			}
			if synctest.Wait(); stopsCleanly {
				go r.ExpectNodeRestart()
				answerList(node)
				synctest.Wait()
			}
			kill()
			synctest.Sleep(5 * time.Second)
		}
		run(false, false, true) // The cluster knows nothing of this run.
		run(false, true, true)
		run(true, false, true)
		run(true, true, false)
		run(false, true, true)
		run(true, false, false)
		run(false, true, false)
	})
}

func TestAnswerLongBeforeTheEndMakesNoCleanStop(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		node, kill := r.connect(&controllerpb.RegisterNodeRequest{})
		go r.ExpectNodeRestart()
		answerList(node)
		synctest.Sleep(5 * time.Minute)
		kill()
		synctest.Sleep(5 * time.Second)
		if last := r.Describe(t.Context()).GetLastError(); !strings.Contains(last.GetCause(), "crashed or hung") {
			t.Errorf("the last error is %v", last)
		}
	})
}
