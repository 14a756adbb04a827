package scenarios_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/findings"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// This file has the judges' rules for two losses that no control plane can prevent. Each rule demands what the manual
// promises instead, and has a test with faults just outside of it.

// looksLikeAScaleDown reports whether the sessions of a departed node may fail without an alert, although the node
// still runs. "status" must warn of NODE_GONE, and must have no lost service to alert of (docs/limits.md).
func (m *model) looksLikeAScaleDown(member *member, node *fsm.Node, status findings.List) bool {
	hadOwnService := slices.Contains(node.LastNames.Services, fsm.ServiceOf(world.Key(callerName(member.node))))
	wasDrained := node.Drained() || member.departedDrained[node.LastSession.Name]
	beforeUpgrade := node.LastSession.Index < m.finalizedAt
	isLongAgo := time.Since(node.LastSession.At) > 15*time.Minute
	return status.With(nodeGone).About(node.ID).Any() && (!hadOwnService || wasDrained || beforeUpgrade || isLongAgo)
}

func TestJudgeExcusesOnlyWhatLooksLikeAScaleDown(t *testing.T) {
	drain := func(m *model) { m.setDrained(m.members[0], true) }
	undrain := func(m *model) { m.setDrained(m.members[0], false) }
	depart := func(m *model) { m.w.Isolate(m.members[0].node, true); bubble.Pass(time.Minute) }
	comeBack := func(m *model) { m.w.Isolate(m.members[0].node, false); bubble.Pass(time.Minute) }
	for name, c := range map[string]struct {
		steps                 []func(*model)
		hidesWarning, excused bool
	}{
		"it was drained when it departed": {steps: []func(*model){drain, depart, undrain}, excused: true},
		"status does not warn":            {steps: []func(*model){drain, depart, undrain}, hidesWarning: true},
		"its drain had ended before":      {steps: []func(*model){drain, undrain, depart}},
		"it was drained only afterwards":  {steps: []func(*model){depart, drain, undrain}},
		"that was an earlier departure":   {steps: []func(*model){drain, depart, undrain, comeBack, depart}},
		"it has not departed":             {steps: []func(*model){drain}},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
				node := w.Join("a", "1")
				node.Announce(callerName(node))
				w.Settle()
				m := &model{t: t, w: w, members: []*member{{node: node, running: true}}}
				for _, step := range c.steps {
					step(m)
				}
				status := m.findings().Where(func(f *slimcppb.Finding) bool { return !c.hidesWarning || f.GetReason() != nodeGone })
				if excused := m.mayStayQuiet(session{from: node}, status); excused != c.excused {
					t.Errorf("a loss without an alert is excused: %t; status has %v", excused, status)
				}
			})
		})
	}
}

// A node whose record the control plane has lost is no stranger, although the state knows neither.
func TestJudgeExcusesOnlyANodeThatHungBeforeItRegistered(t *testing.T) {
	register := func(w *world.World, node *simulator.Node) {
		w.Start(node)
		w.Settle()
	}
	loseRecord := func(w *world.World, node *simulator.Node) {
		w.Isolate(node, true)
		bubble.Pass(time.Minute)
		w.Apply(&slimcppb.Command{Payload: &slimcppb.Command_ForgetNode{ForgetNode: &slimcppb.ForgetNode{NodeId: node.ID()}}})
	}
	kill := func(_ *world.World, node *simulator.Node) { node.Kill() }
	startUnheard := func(w *world.World, node *simulator.Node) {
		w.Isolate(node, true)
		w.Start(node)
		bubble.Pass(time.Second)
	}
	type steps = []func(*world.World, *simulator.Node)
	for name, c := range map[string]struct {
		steps
		excused bool
	}{
		"it never registered":                {steps{startUnheard}, true},
		"only an earlier process registered": {steps{register, loseRecord, kill, startUnheard}, true},
		"it is registered":                   {steps{register}, false},
		"the state has lost its record":      {steps{register, loseRecord}, false},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, world.Options{}, func(t *testing.T, w *world.World) {
				node := w.AddNode("a", "1")
				for _, step := range c.steps {
					step(w, node)
				}
				m := &model{t: t, w: w, members: []*member{{node: node, running: true}}}
				m.keepSilent(m.members[0])
				if excused := m.mayStayQuiet(session{from: node}, m.findings()); excused != c.excused {
					t.Errorf("a loss without an alert is excused: %t", excused)
				}
			})
		})
	}
}

// The judge must leave the end of a hold-down to the control plane, or it would not notice one that never ends.
func TestJudgeWaitsOnlyForAHoldDownThatEndsJustBeforeItsDeadline(t *testing.T) {
	for name, c := range map[string]struct{ beforeDeadline, longer time.Duration }{
		"just before": {time.Second, releaseTime - time.Second},
		"long before": {releaseTime + time.Second, 0},
		"afterwards":  {-time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
				for range 4 {
					f.crash(f.a)
				}
				heldUntil := f.Record("a/n").Aside.HeldUntil
				lead := time.Until(heldUntil) - repairDeadline() + c.beforeDeadline
				if lead < 0 {
					t.Fatalf("the hold-down is %v too short for this test", -lead)
				}
				bubble.Pass(lead)
				f.Replica().Stall(true) // This is the fault: the control plane cannot end the hold-down.
				began := time.Now()
				(&model{t: t, w: f.World, members: []*member{{node: f.a, running: true}}}).awaitRepair()
				if longer := time.Since(began) - repairDeadline(); longer != c.longer {
					t.Errorf("the judge has waited %v longer, want %v", longer, c.longer)
				}
				if !f.Record("a/n").IsHeldDown() {
					t.Error("the judge has ended the hold-down")
				}
				f.Replica().Stall(false)
			})
		})
	}
}

// swapGap bounds the time for which a node with peers lacks a route that it moves. The leader sends the deletion and
// the new route without a wait between them, and a simulated node takes no time for either.
const swapGap = time.Millisecond

// mustDeleteBeforeItSets reports whether a site has both its links at one node with a peer, and that node has
// yet to confirm a move of its routes (protocol C4, E15).
func (f *hubFleet) mustDeleteBeforeItSets(site string) bool {
	view := f.View()
	group, _ := view.Group(site)
	first, hasFirst := view.LinkBetween(site, "a")
	second, hasSecond := view.LinkBetween(site, "b")
	if !hasFirst || !hasSecond || first.End(site) != second.End(site) {
		return false
	}
	gateway, known := view.Node(first.End(site))
	return known && group.Present > 1 && !view.FollowsPaths(gateway)
}

// unexcusedLoss returns an error if a message between the sites is lost now. A site that must delete a route before it
// sets the new one may lose what it sends, but only for the swapGap.
func (f *hubFleet) unexcusedLoss() error {
	for _, to := range siteIDs {
		name := world.Name(to)
		for i, from := range siteIDs {
			share := f.Network.Share(from, name)
			if share == 0 && f.mustDeleteBeforeItSets(siteGroups[i]) {
				bubble.Pass(swapGap)
				share = f.Network.Share(from, name)
			}
			if share < 1 {
				return fmt.Errorf("%.0f %% of the messages from %s to %s arrive", 100*share, from, to)
			}
		}
	}
	return nil
}

func TestJudgeExcusesOnlyTheGapBetweenADeletionAndItsSet(t *testing.T) {
	withShapes(t, world.Options{}, siteShapes, func(t *testing.T, f *hubFleet) {
		link := f.Link("x", "a")
		route := []*controllerpb.Route{push.Route(world.Key(world.Name("y/n")), link.ID)}
		expect := func(gap time.Duration, excused bool) {
			t.Helper()
			f.Push(link.SourceNode, &controllerpb.ConfigurationCommand{RoutesToDelete: route})
			time.AfterFunc(gap, func() { f.Push(link.SourceNode, &controllerpb.ConfigurationCommand{RoutesToSet: route}) })
			if err := f.unexcusedLoss(); (err == nil) != excused {
				t.Errorf("of a gap of %v the judge says: %v", gap, err)
			}
			bubble.Pass(2 * swapGap)
		}
		expect(swapGap-time.Microsecond, false) // No route is moving.
		f.setDrained(f.a, true)                 // The sites move a second after the standby.
		expect(swapGap+time.Microsecond, false)
		expect(swapGap-time.Microsecond, f.shape == linksTogether)
	})
}
