package northbound

import (
	"errors"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Situation is a fleet in which something is wrong, and what the readers of readers_test.go must say of it.
type Situation struct {
	Name   string
	Reason slimcppb.Reason
	// Subject is a node, a group, a service or "a~b" for a link; it is empty for the fleet.
	Subject string
	Impact  diagnose.Impact
	// Colours are those of the map that are not green, with "?" for amber, "!" for red and "-" for grey.
	Colours string
	// Node is a node whose page has the finding, and Explain the arguments of an explanation that has it.
	Node, Explain string
	// Verdict is the heading of that explanation.
	Verdict string
	// Quiet says that status passes, and OnlyExplained that status lacks the finding.
	Quiet, OnlyExplained bool
	// change turns the fleet of working into the situation, unless build makes another.
	change func(*fleet)
	build  func(*testing.T) *fleet
	// report is what the sidecar of Node says of itself.
	report *slimcppb.SidecarReport
	// congested are the hops that sidecars report, in the form of fleet.congested.
	congested string
	// refusals are what each sidecar reports instead.
	refusals []*slimcppb.GuardRefusals
}

// Serve returns the service of a replica in the situation, and its state.
func (s Situation) Serve(t *testing.T) (*Service, *fsm.Store) {
	t.Helper()
	f, options := s.setUp(t)
	return NewService(options), f.store
}

// setUp returns the fleet of the situation, and the options of its replica.
func (s Situation) setUp(t *testing.T) (*fleet, Options) {
	t.Helper()
	build := working
	if s.build != nil {
		build = s.build
	}
	f := build(t)
	if s.change != nil {
		s.change(f)
	}
	options := f.options()
	options.Sidecars = func(session fsm.SessionName) *slimcppb.SidecarReport {
		if node, ok := f.store.View().SessionNode(session); ok && node.ID == s.Node {
			return s.report
		}
		return nil
	}
	options.Traffic = f.congested(s.congested)
	if s.refusals != nil {
		options.Traffic = func(fsm.SessionName) *slimcppb.TrafficReport { return &slimcppb.TrafficReport{Refusals: s.refusals} }
	}
	return f, options
}

const (
	toApp, theLink             = "route org/ns/app b", "link a b"
	works, fails, isUnverified = "works", "does not work", "cannot be verified"
)

// Situations has at least one row for each reason that a view can show.
var Situations = slices.Concat(nodeSituations, admissionSituations, groupSituations, hubSituations, linkSituations, mtlsSituations, stallSituations, guardSituations, routeSituations)

var nodeSituations = []Situation{{
	Name: "a spare node has just stopped", Reason: slimcppb.Reason_REASON_NODE_DISCONNECTED, Subject: "a/2", Colours: "a?",
	Node: "a/2", Explain: theLink, Verdict: works,
	change: func(f *fleet) { f.register("a/2"); f.lose("a/2") },
}, {
	Name: "the node of the only instance has just stopped", Reason: slimcppb.Reason_REASON_NODE_DISCONNECTED, Subject: "a/2", Colours: "a?",
	Node: "a/2", Explain: "route org/ns/only b", Verdict: isUnverified,
	change: func(f *fleet) { f.register("a/2"); f.announce("a/2", "only"); f.confirmAll(); f.lose("a/2") },
}, {
	Name: "the node of one instance has just stopped", Reason: slimcppb.Reason_REASON_NODE_DISCONNECTED, Subject: "a/2", Colours: "a?",
	Node: "a/2", Explain: toApp, Verdict: works,
	change: func(f *fleet) { f.register("a/2"); f.announce("a/2", "app"); f.confirmAll(); f.lose("a/2") },
}, {
	Name: "the node of the only instance is cut off", Reason: slimcppb.Reason_REASON_NODE_DISCONNECTED, Subject: "a/2", Colours: "a?",
	Node: "a/2", Explain: "route org/ns/only b", Verdict: isUnverified,
	change: func(f *fleet) { f.register("a/2"); f.announce("a/2", "only"); f.confirmAll(); f.cutOff("a/2") },
}, {
	Name: "a node stays cut off", Reason: slimcppb.Reason_REASON_NODE_DISCONNECTED, Subject: "b/2", Impact: diagnose.Unknown, Colours: "b?",
	Node: "b/2", Explain: "route org/ns/app b/2", Verdict: isUnverified,
	change: func(f *fleet) { f.register("b/2"); f.cutOff("b/2"); f.pass(time.Minute) },
}, {
	Reason: slimcppb.Reason_REASON_NODE_SILENT, Subject: "b/1", Impact: diagnose.Unknown, Colours: "b?",
	Node: "b/1", Explain: toApp, Verdict: isUnverified,
	change: func(f *fleet) { f.silence("b/1") },
}, {
	Reason: slimcppb.Reason_REASON_NODE_LEAVING, Subject: "a/2", Colours: "a?", Node: "a/2",
	change: func(f *fleet) {
		f.register("a/2")
		f.do(&slimcppb.DeregisterNode{Session: f.sessions["a/2"].name})
	},
}, {
	Name: "a scale-down", Reason: slimcppb.Reason_REASON_NODE_GONE, Subject: "a/2", Colours: "a?", Node: "a/2", Quiet: true,
	change: func(f *fleet) { f.dieWith("a/2", "app") },
}, {
	Reason: slimcppb.Reason_REASON_SERVICE_LOST, Subject: "org/ns/only", Impact: diagnose.Unknown, Colours: "a?",
	Node: "a/2", Explain: "route org/ns/only b", Verdict: fails,
	change: func(f *fleet) { f.dieWith("a/2", "only"); f.pass(14 * time.Minute) },
}, {
	Name: "after 15 minutes", Reason: slimcppb.Reason_REASON_SERVICE_LOST, Subject: "org/ns/only", Colours: "a?", Node: "a/2", Quiet: true,
	change: func(f *fleet) { f.dieWith("a/2", "only"); f.pass(15 * time.Minute) },
}, {
	Name: "its node is back", Reason: slimcppb.Reason_REASON_SERVICE_LOST, Subject: "org/ns/only", Impact: diagnose.Unknown, Colours: "a?",
	Node: "a/2", Explain: "route org/ns/only b", Verdict: fails,
	change: func(f *fleet) { f.dieWith("a/2", "only"); f.register("a/2"); f.confirmAll(); f.pass(14 * time.Minute) },
}, {
	Name: "its node has just restarted", Reason: slimcppb.Reason_REASON_SERVICE_LOST, Subject: "org/ns/only", Impact: diagnose.Unknown, Colours: "a?",
	Node: "a/2", Explain: "route org/ns/only b", Verdict: isUnverified,
	change: func(f *fleet) {
		f.register("a/2")
		f.announce("a/2", "only")
		f.lose("a/2")
		f.register("a/2")
		f.confirmAll()
	},
}, {
	Reason: slimcppb.Reason_REASON_TOO_FEW_INSTANCES, Subject: "org/ns/app", Impact: diagnose.Unknown, Explain: toApp, Verdict: works,
	change: func(f *fleet) { f.require("org/ns/app", 2) },
}, {
	Reason: slimcppb.Reason_REASON_NODE_DRAINED, Subject: "a/1", Node: "a/1", Quiet: true,
	change: func(f *fleet) { f.do(&slimcppb.DrainNode{NodeId: "a/1", Drained: true}); f.confirmAll() },
}, {
	Reason: slimcppb.Reason_REASON_HUB_HELD_DOWN, Subject: "h/1", Node: "h/1", Colours: "h?", Quiet: true, build: twoHubs,
	change: func(f *fleet) {
		f.do(&slimcppb.SetAside{NodeId: "h/1", Session: f.sessions["h/1"].name, State: fsm.Returning, HoldMs: 30_000})
		f.confirmAll()
	},
}, {
	Reason: slimcppb.Reason_REASON_REPLICAS_UNREACHED, Subject: "a/1", Node: "a/1", Quiet: true,
	report: &slimcppb.SidecarReport{Unreached: "cp-2:50052, cp-3:50052"},
}, {
	Reason: slimcppb.Reason_REASON_NODE_ASIDE, Subject: "a/1", Node: "a/1", Colours: "a?",
	change: func(f *fleet) { f.do(&slimcppb.StepAside{Session: f.sessions["a/1"].name}); f.confirmAll() },
}, {
	Reason: slimcppb.Reason_REASON_DUPLICATE_NODE_ID, Subject: "a/2", Impact: diagnose.Loss, Colours: "a!",
	Node: "a/2", Explain: toApp, Verdict: works,
	change: func(f *fleet) { f.register("a/2"); f.register("a/2", inner()); f.findCopy("a/2") },
}, {
	Name: "of a caller", Reason: slimcppb.Reason_REASON_DUPLICATE_NODE_ID, Subject: "b/2", Impact: diagnose.Loss, Colours: "b!",
	Explain: toApp, Verdict: isUnverified,
	change: func(f *fleet) { f.register("b/2"); f.register("b/2", inner()); f.findCopy("b/2") },
}, {
	Name: "a clone with a sidecar", Reason: slimcppb.Reason_REASON_DUPLICATE_NODE_ID, Subject: "a/2", Impact: diagnose.Unknown, Colours: "a?",
	Node: "a/2", Explain: "route org/ns/gone b", Verdict: fails,
	change: func(f *fleet) { f.register("a/2"); f.register("a/2"); f.hold("a/2"); f.pass(2 * time.Minute) },
}, {
	Name: "two streams of one process", Reason: slimcppb.Reason_REASON_DUPLICATE_NODE_ID, Subject: "a/2", Colours: "a?",
	Node: "a/2", Explain: toApp, Verdict: works, Quiet: true,
	change: func(f *fleet) { f.register("a/2"); f.register("a/2"); f.pass(2 * time.Minute) },
}, {
	Reason: slimcppb.Reason_REASON_SIBLING_ROUTES, Subject: "b/2", Impact: diagnose.Loss, Colours: "b!",
	Node: "b/2", Explain: toApp, Verdict: fails,
	change: func(f *fleet) {
		f.register("b/2")
		f.setSiblingFaults("b/2", fsm.SiblingFaults{Missing: f.faulty("b/1", 0, "app")})
	},
}}

var admissionSituations = []Situation{{
	Reason: slimcppb.Reason_REASON_NODE_REFUSED, Subject: "a/9", Node: "a/9", Quiet: true,
	change: func(f *fleet) { f.lockOut("a/9", "bad_token", false) },
}, {
	Reason: slimcppb.Reason_REASON_NODE_HELD_BACK, Subject: "a/9", Node: "a/9", Quiet: true,
	change: func(f *fleet) { f.lockOut("a/9", "login", true) },
}, {
	Reason: slimcppb.Reason_REASON_SIDECAR_CANNOT_WRITE, Subject: "a/1", Node: "a/1", Quiet: true,
	report: &slimcppb.SidecarReport{WriteFailure: "/var/link.key: no space left on device"},
}, {
	Reason: slimcppb.Reason_REASON_CREDENTIALS_OUTDATED, Subject: "a/1", Node: "a/1", Impact: diagnose.Unknown, Colours: "a? b?",
	change: func(f *fleet) { f.configure(&slimcppb.FleetConfig{RegistrationAuth: fsm.SharedSecret}) },
}, {
	Reason: slimcppb.Reason_REASON_OLD_SECRET, Subject: "a/2", Node: "a/2", Quiet: true, Colours: "a?",
	build: func(t *testing.T) *fleet {
		f, secret := newFleet(t), secretOf("a", goodSecret+"new")
		secret.Old = secretOf("a", goodSecret)
		f.configure(&slimcppb.FleetConfig{RegistrationAuth: fsm.SharedSecret, Secrets: []*slimcppb.GroupSecret{secret}})
		f.sessions["a/2"] = &session{name: &slimcppb.SessionName{ReplicaId: "r1", BootId: "b1", Counter: 99}}
		f.do(&slimcppb.RegisterNode{
			Session: f.sessions["a/2"].name, Group: "a", Node: "2", TokenHash: []byte{1},
			Credential: fsm.SharedSecret + ":" + auth.Fingerprint([]byte(goodSecret)),
		})
		return f
	},
}, {
	Name: "of names", Reason: slimcppb.Reason_REASON_LIMIT_REACHED, Subject: "a/1", Impact: diagnose.Unknown, Colours: "a?",
	Node: "a/1", Explain: "route org/ns/second b", Verdict: fails,
	change: func(f *fleet) { f.configure(&slimcppb.FleetConfig{Limits: &slimcppb.Limits{NamesPerNode: 1}}) },
}, {
	Name: "of groups, and a stranger waits", Reason: slimcppb.Reason_REASON_LIMIT_REACHED, Quiet: true,
	change: func(f *fleet) {
		f.configure(&slimcppb.FleetConfig{Limits: &slimcppb.Limits{Groups: 2}})
		f.lockOut("c/1", "login", true)
	},
}, {
	Name: "of groups, and a node waits", Reason: slimcppb.Reason_REASON_LIMIT_REACHED, Impact: diagnose.Unknown,
	Colours: "a? b?", Explain: "link a c", Verdict: fails,
	change: func(f *fleet) {
		f.configure(&slimcppb.FleetConfig{Limits: &slimcppb.Limits{Groups: 2}})
		f.lockOut("c/1", "groups", true)
	},
}, {
	Reason: slimcppb.Reason_REASON_REPLICA_NOTE, Quiet: true,
	change: func(f *fleet) { f.announce("a/1", "x", "y", "z"); f.confirmAll(); f.limitNames(5) },
}}

var groupSituations = []Situation{{
	Name: "a dead site", Reason: slimcppb.Reason_REASON_GROUP_DISCONNECTED, Subject: "a", Impact: diagnose.Loss, Colours: "a! b? a~b!",
	Node: "a/1", Explain: theLink, Verdict: fails,
	change: func(f *fleet) { f.lose("a/1"); f.depart("a/1") },
}, {
	Name: "a site that is cut off", Reason: slimcppb.Reason_REASON_GROUP_DISCONNECTED, Subject: "b", Impact: diagnose.Unknown, Colours: "b? a~b?",
	Node: "b/1", Explain: toApp, Verdict: isUnverified,
	change: func(f *fleet) { f.cutOff("b/1"); f.pass(time.Hour) },
}, {
	Reason: slimcppb.Reason_REASON_GROUP_SILENT, Subject: "a~b", Impact: diagnose.Loss, Colours: "a? b? a~b!", Explain: theLink, Verdict: fails,
	build:  emptyMesh,
	change: func(f *fleet) { f.register("a/1", gateway("a-ext:1")); f.silence("a/1"); f.register("b/1") },
}, {
	Reason: slimcppb.Reason_REASON_ENDPOINT_MISSING, Subject: "a~b", Impact: diagnose.Loss, Colours: "a? b? a~b!", Explain: theLink, Verdict: fails,
	build:  emptyMesh,
	change: func(f *fleet) { f.register("a/1"); f.register("b/1") },
}, {
	Name: "with a detour", Reason: slimcppb.Reason_REASON_ENDPOINT_MISSING, Subject: "b~c", Colours: "b~c-", Explain: "link b c", Verdict: fails,
	change: func(f *fleet) { f.register("c/1"); f.claim("a/1", f.link("a", "c")); f.confirmAll() },
}, {
	Reason: slimcppb.Reason_REASON_ENDPOINT_MALFORMED, Subject: "a/2", Node: "a/2", Explain: theLink, Verdict: works, Quiet: true,
	change: func(f *fleet) {
		f.register("a/2", &slimcppb.ConnectionDetail{ExternalEndpoint: new("no port"), ExternalEndpointMalformed: true})
	},
}, {
	Reason: slimcppb.Reason_REASON_ENDPOINT_SHARED, Subject: "b/2", Node: "a/1", Quiet: true,
	change: func(f *fleet) { f.register("b/2", gateway("a-ext:1")) },
}, {
	Reason: slimcppb.Reason_REASON_ENDPOINT_LOCAL, Subject: "b/2", Node: "b/2", Quiet: true,
	change: func(f *fleet) { f.register("b/2", gateway("localhost:1")) },
}, {
	Reason: slimcppb.Reason_REASON_GROUP_CASE_MISMATCH, Subject: "a", Quiet: true,
	change: func(f *fleet) { f.setTopology(spokes("all", "b", "a", "A")); f.confirmAll() },
}, {
	Reason: slimcppb.Reason_REASON_TEMPLATE_FAILED, Impact: diagnose.Unknown, Explain: theLink, Verdict: fails,
	build: func(t *testing.T) *fleet { return newFleet(t) },
	change: func(f *fleet) {
		f.configure(&slimcppb.FleetConfig{Topology: &slimcppb.Topology{SegmentsTemplate: "x"}})
		f.do(fsm.FailedSegments("x", f.view().TemplateGroups(), errors.New("x is wrong")))
	},
}, {
	Reason: slimcppb.Reason_REASON_NOT_IN_TOPOLOGY, Subject: "a~b", Explain: theLink, Verdict: fails, Quiet: true, OnlyExplained: true,
	build: func(t *testing.T) *fleet { return serviceFleet(t, "abx", "", pairsSegment("others", "ax", "by")) },
}, {
	Name: "no topology", Reason: slimcppb.Reason_REASON_NOT_IN_TOPOLOGY, Impact: diagnose.Unknown, Colours: "a? b?",
	build: func(t *testing.T) *fleet { return serviceFleet(t, "ab", "", &slimcppb.Segment{Name: "empty"}) },
}, {
	Reason: slimcppb.Reason_REASON_SHARED_IDENTITY, Subject: "org/ns/svc", Quiet: true,
	change: func(f *fleet) {
		f.announceInstance("a/1", "svc", "the same 16 byte")
		f.announceInstance("b/1", "svc", "the same 16 byte")
		f.confirmAll()
		f.pass(time.Minute)
	},
}, {
	Reason: slimcppb.Reason_REASON_REPLICA_FAILED, Quiet: true,
	change: func(f *fleet) {
		f.do(&slimcppb.RecordReplica{ReplicaId: "cp-3-00000003", BootId: "boot", Schema: f.view().ActiveSchema()})
		f.do(&slimcppb.MarkReplica{ReplicaId: "cp-3-00000003", Failure: "cannot be reached"})
	},
}}

var hubSituations = []Situation{{
	Reason: slimcppb.Reason_REASON_SINGLE_POINT_OF_FAILURE, Subject: "h/1", Quiet: true,
	build: oneHub,
}, {
	Name: "the only hub", Reason: slimcppb.Reason_REASON_GROUP_DISCONNECTED, Subject: "h", Impact: diagnose.Loss, Colours: "a? b? h! a~h! b~h!",
	Node: "h/1", Explain: "route org/ns/b a", Verdict: fails,
	build: oneHub, change: func(f *fleet) { f.remove("h/1") },
}, {
	Name: "a spare hub", Reason: slimcppb.Reason_REASON_GROUP_DISCONNECTED, Subject: "h", Colours: "h? a~h- b~h- h~i-",
	Node: "h/1", Explain: "link a h", Verdict: fails, Quiet: true,
	build: twoHubs, change: func(f *fleet) { f.remove("h/1") },
}, {
	Name: "a spare hub without power", Reason: slimcppb.Reason_REASON_GROUP_DISCONNECTED, Subject: "h", Colours: "h? a~h? b~h? h~i?",
	Node: "h/1", Explain: "link a h", Verdict: fails, Quiet: true,
	build: twoHubs, change: func(f *fleet) { f.cutOff("h/1"); f.failLink("a", "h"); f.avoid("h/1"); f.pass(time.Hour) },
}, {
	Name: "a hub in use is cut off", Reason: slimcppb.Reason_REASON_GROUP_DISCONNECTED, Subject: "h", Impact: diagnose.Unknown,
	Colours: "h? a~h? b~h? h~i?", Node: "h/1",
	build: twoHubs, change: func(f *fleet) { f.cutOff("h/1"); f.pass(time.Hour) },
}}

var linkSituations = []Situation{{
	Reason: slimcppb.Reason_REASON_LINK_PENDING, Subject: "a~b", Colours: "a? b? a~b?", Node: "b/1", Explain: theLink, Verdict: fails,
	build: undialled,
}, {
	Name: "for long", Reason: slimcppb.Reason_REASON_LINK_PENDING, Subject: "a~b", Impact: diagnose.Loss, Colours: "a? b? a~b!", Node: "a/1",
	build: undialled, change: func(f *fleet) { f.pass(time.Minute) },
}, {
	Reason: slimcppb.Reason_REASON_LINK_UNCLAIMED, Subject: "a~b", Impact: diagnose.Loss, Colours: "a? b? a~b!", Node: "b/1", Explain: theLink, Verdict: fails,
	build: undialled, change: func(f *fleet) { f.reconciled("b/1", dialled(f.link("a", "b"), "")); f.pass(time.Minute) },
}, {
	Name: "and replaced", Reason: slimcppb.Reason_REASON_LINK_UNCLAIMED, Subject: "a~b", Impact: diagnose.Loss, Colours: "a? b? a~b!", Node: "b/1",
	build: undialled,
	change: func(f *fleet) {
		link := f.link("a", "b")
		f.reconciled("b/1", dialled(link, ""))
		f.do(&slimcppb.ReplaceLink{LinkId: link.ID, Revision: link.SourceRevision})
	},
}, {
	Reason: slimcppb.Reason_REASON_LINK_FAILED, Subject: "a~b", Impact: diagnose.Loss, Colours: "a? b? a~b!", Node: "a/1", Explain: toApp, Verdict: fails,
	change: func(f *fleet) { f.failLink("a", "b") },
}, {
	Name: "with a detour", Reason: slimcppb.Reason_REASON_LINK_FAILED, Subject: "a~b", Colours: "a~b?", Node: "a/1", Explain: theLink, Verdict: fails,
	build:  func(t *testing.T) *fleet { return serviceFleet(t, "abc", "a", mesh()) },
	change: func(f *fleet) { f.failLink("a", "b"); f.confirmAll() },
}, {
	Reason: slimcppb.Reason_REASON_LINK_DISPUTED, Subject: "a~b", Colours: "a~b?", Node: "a/1", Explain: theLink, Verdict: isUnverified,
	change: func(f *fleet) { f.register("a/2"); f.claim("a/2", f.link("a", "b")) },
}, {
	Reason: slimcppb.Reason_REASON_LINK_END_GONE, Subject: "a~b", Impact: diagnose.Loss, Colours: "b? a~b!", Node: "a/1", Explain: toApp, Verdict: fails,
	change: func(f *fleet) { f.register("b/2"); f.lose("b/1") },
}, {
	Reason: slimcppb.Reason_REASON_LINK_UNSTABLE, Subject: "a~b", Impact: diagnose.Unknown, Colours: "a~b?", Node: "a/1", Explain: theLink, Verdict: works,
	change: (*fleet).flap,
}, {
	Name: "a while ago", Reason: slimcppb.Reason_REASON_LINK_UNSTABLE, Subject: "a~b", Colours: "a~b?", Quiet: true,
	change: func(f *fleet) { f.flap(); f.pass(time.Minute) },
}, {
	Reason: slimcppb.Reason_REASON_NODE_HUNG, Subject: "b/1", Impact: diagnose.Loss, Colours: "a! b! a~b?", Node: "b/1", Explain: theLink, Verdict: fails,
	build: undialled,
	change: func(f *fleet) {
		f.do(&slimcppb.Observed{NodeId: "b/1", Session: f.sessions["b/1"].name, Silent: new(true), HungLinks: []string{f.link("a", "b").ID}})
	},
}}

var routeSituations = []Situation{{
	Reason: slimcppb.Reason_REASON_ROUTE_PENDING, Subject: "b/1", Explain: "route org/ns/new b", Verdict: fails,
	change: func(f *fleet) { f.pass(time.Minute); f.announce("a/1", "new") },
}, {
	Name: "overdue", Reason: slimcppb.Reason_REASON_ROUTE_PENDING, Subject: "b/1", Impact: diagnose.Unknown, Colours: "b?", Node: "b/1",
	change: func(f *fleet) { f.announce("a/1", "new"); f.pass(time.Minute) },
}, {
	Reason: slimcppb.Reason_REASON_REMOVAL_PENDING, Subject: "b/1", Impact: diagnose.Unknown, Colours: "b?", Node: "b/1",
	change: func(f *fleet) { f.withdraw("a/1", "app"); f.pass(time.Minute) },
}, {
	Reason: slimcppb.Reason_REASON_ROUTE_FAILED, Subject: "b/1", Impact: diagnose.Loss, Colours: "b!", Node: "b/1", Explain: toApp, Verdict: fails,
	change: func(f *fleet) {
		f.reconciled("b/1", nil, &slimcppb.RouteFailure{Name: appName("app"), LinkId: f.link("a", "b").ID, Revision: f.index, Error: "no"})
	},
}, {
	Reason: slimcppb.Reason_REASON_ROUTE_STALE, Subject: "b/1", Impact: diagnose.Loss, Colours: "b!", Node: "b/1", Explain: toApp, Verdict: fails,
	change: func(f *fleet) {
		f.do(&slimcppb.NodeReconciled{NodeId: "b/1", Session: f.sessions["b/1"].name, StaleLinks: []string{"former"}})
	},
}, {
	Reason: slimcppb.Reason_REASON_PATH_TOO_LONG, Subject: "g", Impact: diagnose.Loss, Colours: "a! b! c! d! e! f! g!",
	Explain: "route org/ns/svc a", Verdict: fails,
	build: func(t *testing.T) *fleet { return serviceFleet(t, "abcdefg", "g", chainOf("abcdefg")) },
}, {
	Name: "a dead end", Reason: slimcppb.Reason_REASON_NO_PATH, Subject: "org/ns/svc", Impact: diagnose.Unknown, Colours: "b? c?",
	Explain: "route org/ns/svc c", Verdict: fails,
	build: func(t *testing.T) *fleet { return serviceFleet(t, "abc", "ab", spokes("of-$group", "a", "$group")) },
}, {
	Reason: slimcppb.Reason_REASON_NAME_REFUSED, Subject: app, Explain: toApp, Verdict: fails, Quiet: true,
	change: func(f *fleet) { f.addRule(&slimcppb.NameRule{Match: "org/ns/app", Announce: groupList("b")}) },
}, {
	Reason: slimcppb.Reason_REASON_RULES_UNPROTECTED, Quiet: true,
	change: func(f *fleet) { f.addRule(&slimcppb.NameRule{Match: "org/ns/app", Announce: groupList("a")}) },
}, {
	Reason: slimcppb.Reason_REASON_NAME_NOT_EXPORTED, Subject: app, Explain: toApp, Verdict: fails, Quiet: true, OnlyExplained: true,
	change: func(f *fleet) { f.addRule(&slimcppb.NameRule{Match: "org/ns/app", Export: groupList()}) },
}, {
	Reason: slimcppb.Reason_REASON_NAME_NOT_ANNOUNCED, Subject: "org/ns/none", Explain: "route org/ns/none b", Verdict: fails, Quiet: true, OnlyExplained: true,
}}

func emptyMesh(t *testing.T) *fleet { return newFleet(t, mesh()) }

func undialled(t *testing.T) *fleet {
	f, _ := twoGroups(t)
	return f
}

// do applies the command that has a message as its payload.
func (f *fleet) do(payload proto.Message) {
	f.tb.Helper()
	command := &slimcppb.Command{}
	fields := command.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if fields.Get(i).Message() == payload.ProtoReflect().Descriptor() {
			command.ProtoReflect().Set(fields.Get(i), protoreflect.ValueOfMessage(payload.ProtoReflect()))
		}
	}
	f.apply(command)
}

// pass lets time pass, on the state's clock too.
func (f *fleet) pass(d time.Duration) {
	f.clock = f.clock.Add(d)
	f.do(&slimcppb.Probe{})
}

// configure adds to the fleet configuration.
func (f *fleet) configure(more *slimcppb.FleetConfig) {
	config := proto.CloneOf(f.view().Fleet())
	proto.Merge(config, more)
	f.do(&slimcppb.SetFleetConfig{Config: config})
	f.confirmAll()
}

func (f *fleet) addRule(rule *slimcppb.NameRule) {
	f.configure(&slimcppb.FleetConfig{Names: &slimcppb.NameRules{Rules: []*slimcppb.NameRule{rule}}})
}

func (f *fleet) hold(id string) { f.do(&slimcppb.HoldSession{Session: f.sessions[id].name}) }

func (f *fleet) cutOff(id string) {
	f.hold(id)
	f.lose(id)
}

// dieWith lets a new node depart with an application.
func (f *fleet) dieWith(id, app string) {
	f.register(id)
	f.announce(id, app)
	f.lose(id)
	f.depart(id)
	f.confirmAll()
}

func (f *fleet) lockOut(id, code string, heldBack bool) {
	f.do(&slimcppb.NoteLockouts{Lockouts: []*slimcppb.Lockout{{
		NodeId: id, Group: id[:1], Address: "192.0.2.9:1", Code: code, HeldBack: heldBack, Reason: "no", ReplicaId: "r1", Index: f.index,
	}}})
}

func (f *fleet) cutLink(a, b string) {
	link := f.link(a, b)
	f.do(&slimcppb.Observed{NodeId: link.SourceNode, Session: f.sessions[link.SourceNode].name, Links: []*slimcppb.LinkObservation{{
		LinkId: link.ID, Revision: link.SourceRevision, Seen: &slimcppb.LinkObservation_Down{Down: "reset"},
	}}})
}

func (f *fleet) failLink(a, b string) {
	f.cutLink(a, b)
	f.reconciled(f.link(a, b).SourceNode, dialled(f.link(a, b), "no"))
}

func (f *fleet) flap() {
	for range 3 {
		f.cutLink("a", "b")
		f.claim("a/1", f.link("a", "b"))
	}
	f.confirmAll()
}
