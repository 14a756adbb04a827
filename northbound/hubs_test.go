package northbound

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/findings"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

const groupDisconnected = slimcppb.Reason_REASON_GROUP_DISCONNECTED

// hubFleet has a node in each group. Only the hubs h and i can be dialled, and each site announces
// a name like its own.
func hubFleet(tb testing.TB, groups string, segments ...*slimcppb.Segment) *fleet {
	f := newFleet(tb, segments...)
	for group := range strings.FieldsSeq(groups) {
		if group == "h" || group == "i" {
			f.register(group+"/1", gateway(group+"-ext:1"))
		} else {
			f.register(group+"/1", inner())
			f.announce(group+"/1", group)
		}
	}
	f.linkUp()
	return f
}

// linkUp lets all links come up that wait, and the nodes confirm their routes.
func (f *fleet) linkUp() {
	for link := range f.view().Links() {
		if link.Status == fsm.LinkPending {
			f.reconciled(link.SourceNode, dialled(link, ""))
			f.claim(link.EndpointNode, link)
		}
	}
	f.confirmAll()
}

func bothHubs() *slimcppb.Segment { return spokes("all", "*", "h", "i") }

// tenantSegments keep the sites apart, and give each both hubs and the link between these.
func tenantSegments() *slimcppb.Segment {
	segment := spokes("of-$group", "$group", "h", "i")
	segment.Links = append(segment.Links, &slimcppb.Adjacency{Group: "h", Neighbors: []string{"i"}})
	return segment
}

func oneHub(t *testing.T) *fleet  { return hubFleet(t, "h a b", star("h")) }
func twoHubs(t *testing.T) *fleet { return hubFleet(t, "h i a b", bothHubs()) }

// avoid leads names around a node that is not connected, as the leader does after the failover grace.
func (f *fleet) avoid(id string) {
	command := &slimcppb.AvoidLinks{NodeId: id, LastSession: f.sessions[id].name}
	for link := range f.view().LinksOf(id) {
		command.LinkIds = append(command.LinkIds, link.ID)
	}
	f.do(command)
	f.confirmAll()
}

// remove lets a node stop and depart, and the others drop its links.
func (f *fleet) remove(id string) {
	f.lose(id)
	f.depart(id)
	for link := range f.view().Links() {
		if source, _ := f.view().Node(link.SourceNode); !link.Live() && source.Connected() {
			f.dropped(link)
		}
	}
	f.confirmAll()
}

func (f *fleet) drain(id string) {
	f.do(&slimcppb.DrainNode{NodeId: id, Drained: true})
	f.confirmAll()
}

func TestStatusNamesEachSinglePointOfFailure(t *testing.T) {
	secondNode := func(detail *slimcppb.ConnectionDetail) func(*fleet) {
		return func(f *fleet) { f.register("h/2", detail) }
	}
	for name, c := range map[string]struct {
		build  func(*testing.T) *fleet
		change func(*fleet)
		want   string
	}{
		"one hub":                      {build: oneHub, want: "h/1"},
		"two hubs":                     {build: twoHubs},
		"a hub of two nodes":           {oneHub, secondNode(gateway("h-ext:2")), ""},
		"nobody can dial its second":   {oneHub, secondNode(inner()), "h/1"},
		"its second node is down":      {oneHub, func(f *fleet) { f.register("h/2", gateway("h-ext:2")); f.remove("h/2") }, "h/1"},
		"the last working hub of two":  {twoHubs, func(f *fleet) { f.remove("h/1") }, "i/1"},
		"a drained hub is still a way": {twoHubs, func(f *fleet) { f.drain("h/1") }, ""},
		"a site reaches only one hub":  {twoHubs, func(f *fleet) { f.failLink("a", "i") }, "h/1"},
		"one site":                     {build: func(t *testing.T) *fleet { return hubFleet(t, "h a", star("h")) }},
		"a mesh":                       {build: func(t *testing.T) *fleet { return serviceFleet(t, "abcd", "", mesh()) }},
		"a mesh with one endpoint":     {build: func(t *testing.T) *fleet { return hubFleet(t, "h a b", mesh()) }, want: "h/1"},
		"a chain":                      {build: func(t *testing.T) *fleet { return serviceFleet(t, "abcd", "", chainOf("abcd")) }, want: "b/1 c/1"},
		"tenants never meet":           {build: func(t *testing.T) *fleet { return hubFleet(t, "h a b", spokes("of-$group", "h", "$group")) }},
		"tenants with two hubs":        {build: func(t *testing.T) *fleet { return hubFleet(t, "h i a b", tenantSegments()) }},
		"a segment for each hub": {build: func(t *testing.T) *fleet {
			return hubFleet(t, "h i a b", spokes("one", "h", "a", "b"), spokes("two", "i", "a", "b"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.build(t)
			if c.change != nil {
				c.change(f)
			}
			answer := f.convergence()
			var named []string
			for _, finding := range answer.GetSinglePointsOfFailure().GetFindings() {
				named = append(named, finding.GetSubject().GetName())
			}
			if got := strings.Join(named, " "); got != c.want {
				t.Errorf("status names %q, want %q", got, c.want)
			}
			if c.want == "h/1" && c.change == nil && len(answer.GetWarnings()) > 0 {
				t.Errorf("a note is no warning: %q", answer.GetWarnings())
			}
		})
	}
}

func TestUnreachableHubIsNoSinglePointOfFailure(t *testing.T) {
	f := oneHub(t)
	f.do(&slimcppb.SetAside{NodeId: "h/1", Session: f.sessions["h/1"].name, State: fsm.Unreachable})
	if points := f.convergence().GetSinglePointsOfFailure().GetFindings(); len(points) > 0 {
		t.Errorf("status warns of the loss of a node that is lost already: %v", points)
	}
}

func TestSinglePointOfFailureAdvisesByItsCause(t *testing.T) {
	for advice, c := range map[string]struct {
		build  func(*testing.T) *fleet
		change func(*fleet)
	}{
		"such as another hub":    {oneHub, func(*fleet) {}},
		"bring back the hub":     {twoHubs, func(f *fleet) { f.remove("h/1") }},
		"a link of it is not up": {twoHubs, func(f *fleet) { f.cutLink("a", "i") }},
	} {
		f := c.build(t)
		c.change(f)
		points := f.convergence().GetSinglePointsOfFailure().GetFindings()
		if len(points) != 1 || !strings.Contains(points[0].GetRemedy(), advice) {
			t.Errorf("want one note with %q, got %+v", advice, points)
		}
	}
}

// The links of the node that is cut off still stand, and its peer has yet to take them over.
func TestLinksThatRoutesAvoidAreNoDetour(t *testing.T) {
	f := twoHubs(t)
	f.register("i/2", gateway("i-ext:2"))
	f.cutOff("i/1")
	f.avoid("i/1")
	named := f.convergence().GetSinglePointsOfFailure().GetFindings()
	if len(named) != 1 || named[0].GetSubject().GetName() != "h/1" {
		t.Errorf("status names %v, want h/1", named)
	}
}

func TestSpareHubThatIsDownIsAWarning(t *testing.T) {
	fleets := map[string]func(*testing.T) *fleet{
		"sites":    twoHubs,
		"one site": func(t *testing.T) *fleet { return hubFleet(t, "h i a", bothHubs()) },
		"tenants":  func(t *testing.T) *fleet { return hubFleet(t, "h i a b", tenantSegments()) },
	}
	outages := map[string]func(*fleet){
		"just stopped": func(f *fleet) { f.lose("h/1"); f.avoid("h/1") },
		"held":         func(f *fleet) { f.cutOff("h/1"); f.failLink("a", "h"); f.avoid("h/1") },
		"departed":     func(f *fleet) { f.remove("h/1") },
	}
	for fleetName, build := range fleets {
		for outageName, stop := range outages {
			for _, drained := range []bool{false, true} {
				t.Run(fmt.Sprint(fleetName, "/", outageName, "/drained=", drained), func(t *testing.T) {
					f := build(t)
					f.announce("h/1", "platform")
					f.announce("i/1", "platform")
					if drained {
						f.drain("h/1")
					}
					stop(f)
					f.announce("a/1", "later")
					f.confirmAll()
					f.pass(time.Hour)
					answer := f.convergence()
					outage := findings.Of(answer).With(groupDisconnected).About("h")
					if !answer.GetConverged() || answer.Summary != nil || len(outage) != 1 || !strings.Contains(outage[0].GetCause(), "messages go around it") {
						t.Errorf("converged: %v, with %v", answer.GetConverged(), findings.Of(answer))
					}
					f.wantHubsDown(t, "none", 1)
					if overdue := f.metrics(t).Series["slimcp_state_overdue_nodes"]; overdue > 0 {
						t.Errorf("%v nodes are overdue", overdue)
					}
				})
			}
		}
	}
}

// A node that hangs after its start reports no names, and may lose its stream meanwhile.
func TestSpareHubWhoseApplicationsAreNotKnownIsARisk(t *testing.T) {
	cutOffAfter := func(before func(*fleet)) func(*fleet) {
		return func(f *fleet) { before(f); f.cutOff("h/1") }
	}
	loseReplica := func(f *fleet) {
		f.do(&slimcppb.SessionLost{Session: f.sessions["h/1"].name, Reason: slimcppb.LossReason_LOSS_REASON_UNREACHABLE})
	}
	losePower := func(f *fleet) {
		f.do(&slimcppb.SetAside{NodeId: "h/1", Session: f.sessions["h/1"].name, State: fsm.Unreachable})
	}
	stayAside := func(f *fleet) {
		f.do(&slimcppb.SetAside{NodeId: "h/1", Session: f.sessions["h/1"].name, State: fsm.Returning})
		f.pass(time.Minute)
	}
	for name, c := range map[string]struct {
		afterStart func(*fleet)
		impact     string
	}{
		"it is cut off at once":          {func(f *fleet) { f.cutOff("h/1") }, "unknown"},
		"without a sidecar or a replica": {loseReplica, "unknown"},
		"it has never stepped back":      {cutOffAfter(stayAside), "unknown"},
		"it has stopped":                 {func(f *fleet) { f.lose("h/1") }, "none"},
		"it has lost power":              {cutOffAfter(losePower), "none"},
		"it has confirmed routes":        {cutOffAfter((*fleet).linkUp), "none"},
		"it has reported names":          {cutOffAfter(func(f *fleet) { f.announce("h/1", "platform") }), "none"},
		"it has had nothing to confirm":  {cutOffAfter(func(f *fleet) { f.pass(time.Minute) }), "none"},
	} {
		t.Run(name, func(t *testing.T) {
			f := twoHubs(t)
			f.announce("i/1", "platform")
			f.remove("h/1")
			f.register("h/1", gateway("h-ext:1"))
			c.afterStart(f)
			f.avoid("h/1")
			f.pass(time.Hour)
			answer, isRisk := f.convergence(), c.impact == "unknown"
			outage := findings.Of(answer).With(groupDisconnected).About("h")
			if !answer.GetConverged() || answer.GetSummary().GetMessagesAtRisk() != isRisk || len(outage) != 1 ||
				strings.HasSuffix(outage[0].GetCause(), "its own applications are not known") != isRisk {
				t.Errorf("converged: %v, with %v", answer.GetConverged(), findings.Of(answer))
			}
			if losses := f.diagnosis().Findings.Where(func(f *diagnose.Finding) bool { return f.Impact == diagnose.Loss }); len(losses) > 0 {
				t.Errorf("messages go around the hub, but status has the losses %q", losses.Texts())
			}
			f.wantHubsDown(t, c.impact, 1)
		})
	}
}

// wantHubsDown checks that the metric has so many hubs with an impact, and none with another.
func (f *fleet) wantHubsDown(t *testing.T, impact string, count float64) {
	t.Helper()
	page := f.metrics(t)
	for _, label := range []string{"none", "unknown", "loss"} {
		got, ok := page.Series[fmt.Sprintf("slimcp_state_hubs_down{impact=%q}", label)]
		if want := map[string]float64{impact: count}[label]; !ok || got != want {
			t.Errorf("hubs with the impact %s: %v, want %v", label, got, want)
		}
	}
}

func TestHubThatIsMissedIsALoss(t *testing.T) {
	stopH := func(f *fleet) { f.remove("h/1") }
	for name, c := range map[string]struct {
		build  func(*testing.T) *fleet
		change func(*fleet)
		want   string
		hubs   float64
	}{
		"the only hub":         {oneHub, stopH, "groups a and b have no other way to each other", 1},
		"it has not departed":  {oneHub, func(f *fleet) { f.lose("h/1") }, "groups a and b have no other way", 1},
		"both hubs":            {twoHubs, func(f *fleet) { f.remove("i/1"); stopH(f) }, "groups a and b have no other way", 2},
		"the way around fails": {twoHubs, func(f *fleet) { f.failLink("a", "i"); stopH(f) }, "groups a and b have no other way", 1},
		"routes have yet to move": {
			twoHubs, func(f *fleet) { f.lose("h/1") }, "routes still lead to it", 1,
		},
		"the only hub of tenants": {
			func(t *testing.T) *fleet { return hubFleet(t, "h a b", spokes("of-$group", "h", "$group")) }, stopH, "group a has no other link that works", 1,
		},
		"a service departs with it": {
			twoHubs, func(f *fleet) { f.announce("h/1", "only"); stopH(f); f.pass(time.Hour) }, "org/ns/only has no other instance", 1,
		},
		"a service is about to": {
			twoHubs, func(f *fleet) { f.announce("h/1", "only"); f.lose("h/1"); f.avoid("h/1") }, "org/ns/only has no other instance", 1,
		},
		"a drain hides no service": {
			twoHubs, func(f *fleet) { f.announce("h/1", "only"); f.drain("h/1"); stopH(f) }, "org/ns/only has no other instance", 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.build(t)
			c.change(f)
			first := f.convergence().GetSummary().GetCauses()
			if len(first) == 0 || first[0].GetImpact() != diagnose.Loss || !strings.HasPrefix(first[0].GetMessages()[0], "group h is down") ||
				!strings.Contains(first[0].GetMessages()[0], c.want) {
				t.Errorf("the summary has %v, want %q", first, c.want)
			}
			f.wantHubsDown(t, "loss", c.hubs)
		})
	}
}

func TestSiteThatIsDownIsNoSpareHub(t *testing.T) {
	for name, f := range map[string]*fleet{
		"of two hubs":           twoHubs(t),
		"between unlinked hubs": hubFleet(t, "h i a b", spokes("one", "h", "a", "b"), spokes("two", "i", "a", "b")),
		"that can be dialled":   newFleet(t, bothHubs()).withService("abhi", ""),
		"of a mesh":             newFleet(t, mesh()).withService("abc", ""),
	} {
		t.Run(name, func(t *testing.T) {
			f.withdraw("a/1", "a")
			f.remove("a/1")
			wantImpact(t, f.diagnosis().Findings, groupDisconnected, diagnose.Loss)
			f.wantHubsDown(t, "loss", 0)
		})
	}
}

func TestSpokeThatIsDialledIsNoHub(t *testing.T) {
	f := hubFleet(t, "h i a", star("a"))
	f.remove("h/1")
	wantImpact(t, f.diagnosis().Findings, groupDisconnected, diagnose.Loss)
	f.wantHubsDown(t, "loss", 0)
}

func TestSpareHubExcusesNoOtherFault(t *testing.T) {
	f := twoHubs(t)
	f.remove("h/1")
	f.announce("a/1", "new")
	f.pass(time.Minute)
	f.reconciled("i/1", nil)
	summary := f.diagnosis().Summary()
	wantImpact(t, summary, slimcppb.Reason_REASON_ROUTE_PENDING, diagnose.Unknown)
	if hub := summary.Where(func(f *diagnose.Finding) bool { return f.Concerns("h") }); len(hub) != 1 || hub[0].Blocking || hub[0].Impact != diagnose.None {
		t.Errorf("the hub is no single warning: %q", hub.Texts())
	}
}

func TestHubThatIsDownMovesItsMetric(t *testing.T) {
	f := twoHubs(t)
	before := f.metrics(t)
	f.remove("h/1")
	scrape.WantRise(t, `slimcp_state_hubs_down{impact="none"}`, before, f.metrics(t))
	f.remove("i/1")
	scrape.WantRise(t, `slimcp_state_hubs_down{impact="loss"}`, before, f.metrics(t))
}

func TestExplainNamesTheHubsThatAreDown(t *testing.T) {
	for name, c := range map[string]struct {
		build  func(*testing.T) *fleet
		change func(*fleet)
		want   []string
	}{
		"departed":     {oneHub, func(f *fleet) { f.remove("h/1") }, []string{"h"}},
		"just stopped": {oneHub, func(f *fleet) { f.lose("h/1") }, []string{"h"}},
		"without power": {
			oneHub, func(f *fleet) { f.cutOff("h/1"); f.failLink("a", "h"); f.failLink("b", "h") }, []string{"h"},
		},
		"both": {twoHubs, func(f *fleet) { f.remove("h/1"); f.remove("i/1") }, []string{"h", "i"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.build(t)
			c.change(f)
			service := NewService(f.options())
			route, err := service.ExplainRoute(handlerContext(), &slimcppb.ExplainRouteRequest{Name: "org/ns/b", Group: "a"})
			if err != nil {
				t.Fatal(err)
			}
			link, err := service.ExplainLink(handlerContext(), &slimcppb.ExplainLinkRequest{GroupA: "a", GroupB: "b"})
			if err != nil {
				t.Fatal(err)
			}
			for _, answer := range []*slimcppb.Explanation{route, link} {
				inTheWay := findings.InTheWay(answer)
				unnamed := slices.ContainsFunc(c.want, func(hub string) bool { return !inTheWay.With(groupDisconnected).About(hub).Any() })
				if answer.GetReason() != groupDisconnected || unnamed || strings.Contains(answer.String(), "into one segment") {
					t.Errorf("%v: %v", answer.GetReason(), answer.GetFindings())
				}
			}
		})
	}
}

// The record of a node ends after sessions.node_retention, and the topology still has the hub's name.
func TestExplainNamesAHubWithoutARecord(t *testing.T) {
	f := hubFleet(t, "a b", star("h"))
	f.wantSaid(t, "b", "a", "the topology joins them through group h, where no node is connected")
	f.wantVerdict(t, "b", "a", slimcppb.Reason_REASON_NO_PATH)
}

func TestExplainNamesTheHubOfALostService(t *testing.T) {
	f := twoHubs(t)
	f.announce("h/1", "only")
	f.remove("h/1")
	f.wantSaid(t, "only", "a", "group h has no connected node", "org/ns/only has no other instance")
	f.wantVerdict(t, "b", "a", slimcppb.Reason_REASON_UNSPECIFIED)
}

// BenchmarkStatusOfTwoHubs has 1,500 sites, with both hubs and then with one.
func BenchmarkStatusOfTwoHubs(b *testing.B) {
	for name, segment := range map[string]*slimcppb.Segment{"sites": bothHubs(), "tenants": tenantSegments()} {
		f := newFleet(b, segment)
		f.configure(&slimcppb.FleetConfig{Limits: &slimcppb.Limits{Groups: 2000}})
		f.register("h/1", gateway("h-ext:1"))
		f.register("i/1", gateway("i-ext:1"))
		for i := range 1500 {
			f.register(fmt.Sprint("g", i, "/1"), inner())
		}
		for i := range 100 {
			f.announce(fmt.Sprint("g", i, "/1"), fmt.Sprint("app-", i))
		}
		f.linkUp()
		measure := func(b *testing.B) {
			for b.Loop() {
				f.convergence()
			}
		}
		b.Run(name+"/both", measure)
		f.remove("h/1")
		b.Run(name+"/one", measure)
	}
}

// The manual advises to restart nothing at a group that is cut off, so a hub without power must not be called that.
func TestAHubWithoutPowerIsDownAndNotCutOff(t *testing.T) {
	for want, unreachable := range map[string]bool{"group h is down": true, "group h has been cut off": false} {
		f := twoHubs(t)
		f.hold("h/1")
		if unreachable {
			f.do(&slimcppb.SetAside{NodeId: "h/1", Session: f.sessions["h/1"].name, State: fsm.Unreachable})
		}
		f.lose("h/1")
		report := f.diagnosis()
		if got := report.Summary()[0].Cause; !strings.HasPrefix(got, want) || strings.Contains(got, "stopped or lost power") != unreachable {
			t.Errorf("status says %q, want %q", got, want)
		}
		for _, finding := range report.Findings {
			if unreachable && strings.Contains(finding.Cause, "cut off") {
				t.Errorf("a finding says %q", finding.Cause)
			}
		}
		node, group := f.nodeRows(t)["h/1"], f.groupRows(t)["h"]
		if slices.Contains(node.GetMarks(), "down") != unreachable || (group.GetState() == "DOWN") != unreachable {
			t.Errorf("%s, but the lists have %v and %v", want, node, group)
		}
	}
}

// "node list" would show such a node as "CONNECTED (down)".
func TestAConnectedNodeIsNotListedAsDown(t *testing.T) {
	f := twoHubs(t)
	f.do(&slimcppb.SetAside{NodeId: "h/1", Session: f.sessions["h/1"].name, State: fsm.Unreachable})
	if marked := f.nodeRows(t)["h/1"].GetMarks(); len(marked) > 0 {
		t.Errorf("the list of nodes marks %q as down", marked)
	}
}
