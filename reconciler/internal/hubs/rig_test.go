package hubs_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"k8s.io/client-go/util/workqueue"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/hubs"
	"github.com/slim-cp/slim-cp/reconciler/internal/statetest"
)

// hub is the node that fails in these tests. Its standby is b/n, and the sites x/n and y/n dial both.
const hub = "a/n"

// These are the answers of a sidecar. A hub gives them about itself, and a site about a hub.
var (
	yes = &slimcppb.LinkProbeResult{Reached: true}
	no  = &slimcppb.LinkProbeResult{Failed: true}
	// silence is the result of a probe that has timed out.
	silence *slimcppb.LinkProbeResult
)

// answers has what each node's sidecar says about the hub. The nodes that it lacks say yes.
type answers map[string]*slimcppb.LinkProbeResult

// rig runs a Watcher on a state, and plays the sidecars. No driver confirms routes, unless the test does.
type rig struct {
	*statetest.Log
	t *testing.T

	mu      sync.Mutex
	answers answers
	// halfOpen is a session that never answers.
	halfOpen fsm.SessionName
}

func run(t *testing.T, play func(*testing.T, *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		sites := []string{"x", "y"}
		r := &rig{t: t, Log: statetest.New(t, nil, &slimcppb.Adjacency{Group: "a", Neighbors: sites}, &slimcppb.Adjacency{Group: "b", Neighbors: sites})}
		for _, group := range []string{"a", "b"} {
			r.register(group, statetest.Session(group+"/n"), &slimcppb.ConnectionDetail{ExternalEndpoint: new(group + ":1")})
		}
		for _, group := range sites {
			r.register(group, statetest.Session(group+"/n"))
		}
		for link := range r.View().Links() {
			dialled := []*slimcppb.LinkAck{{LinkId: link.ID, Revision: link.SourceRevision, Success: true}}
			r.MustApply(&slimcppb.NodeReconciled{NodeId: link.SourceNode, Session: statetest.Session(link.SourceNode), Links: dialled})
			r.MustApply(&slimcppb.ClaimLink{Session: statetest.Session(link.DestGroup + "/n"), Sequence: r.View().Index(), LinkId: link.ID, MessageId: "m"})
		}
		r.watch()
		synctest.Sleep(time.Minute)
		play(t, r)
	})
}

func (r *rig) register(group string, session *slimcppb.SessionName, details ...*slimcppb.ConnectionDetail) {
	r.MustApply(&slimcppb.RegisterNode{Session: session, Group: group, Node: "n", Details: details, Held: true})
}

// watch runs a Watcher until the test ends.
func (r *rig) watch() {
	ctx, feed, due := r.t.Context(), r.Subscribe(), workqueue.NewTypedDelayingQueue[string]()
	r.t.Cleanup(due.ShutDown)
	watcher := hubs.New(hubs.Options{
		View: r.View, Logger: hclog.NewNullLogger(), CheckAfter: due.AddAfter, Probe: r.probe, ProbeSession: r.ask,
		Propose: func(_ string, command *slimcppb.Command) { _, _ = r.Propose(ctx, command) }, // Apply refuses an outdated one.
	})
	go watcher.Run(ctx)
	go func() {
		for changes, view, err := feed.Next(ctx); err == nil; changes, view, err = feed.Next(ctx) {
			watcher.Follow(changes, view)
		}
	}()
	go func() {
		for id, over := due.Get(); !over; id, over = due.Get() {
			watcher.Check(id)
			due.Done(id)
		}
	}()
}

func (r *rig) probe(node *fsm.Node, probe *slimcppb.LinkProbe, done func(*slimcppb.LinkProbeResult)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	result, isSet := r.answers[node.ID]
	if isAboutHub := node.ID == hub || strings.HasSuffix(probe.GetEndpoint(), "a:1"); !isSet || !isAboutHub {
		result = yes
	}
	delay := 10 * time.Millisecond
	if result == silence {
		delay = hubs.ProbeTimeout
	}
	time.AfterFunc(delay, func() { done(result) })
}

func (r *rig) ask(_ string, session fsm.Session, done func(bool)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if session.Name == r.halfOpen {
		time.AfterFunc(hubs.SessionProbeTimeout, func() { done(false) })
	} else {
		go done(true)
	}
}

func (r *rig) answer(given answers) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answers = given
}

func (r *rig) hub() *fsm.Node {
	node, _ := r.View().Node(hub)
	return node
}

// expectAfter lets time pass, and checks the hub's state. The state of a hub in service is 0.
func (r *rig) expectAfter(d time.Duration, want slimcppb.AsideState) {
	r.t.Helper()
	if synctest.Sleep(d); r.hub().Aside.State != want {
		r.t.Fatalf("after %v the hub is %v, want %v", d, r.hub().Aside.State, want)
	}
}

// failBriefly takes three seconds, and leaves the hub returning.
func (r *rig) failBriefly() {
	r.t.Helper()
	r.answer(answers{hub: no, "x/n": no, "y/n": no})
	r.expectAfter(1500*time.Millisecond, fsm.Unreachable)
	r.answer(nil)
	r.expectAfter(1500*time.Millisecond, fsm.Returning)
}

func (r *rig) confirmRoutes() {
	r.MustApply(&slimcppb.NodeReconciled{NodeId: hub, Session: statetest.Session(hub), Index: r.View().Index()})
}
