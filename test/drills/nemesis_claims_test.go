//go:build drills

package drills_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/findings"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// This file holds each SIBLING_ROUTES finding against the nodes' own route lists.

const (
	missingRoute, staleRoute = "has no route", "keeps a stale route"
	// A finding describes a look that is some seconds old, and stays until the next but one.
	newClaimAge, oldClaimAge = 15 * s, 40 * s
)

// siblingFault is a wrong route of a node to a sibling.
type siblingFault struct{ node, kind, sibling, name string }

// siblingFaults compares what nodes route to their siblings with what these offer. A dead node offers
// nothing. One that cannot be asked offers the names of its applications.
func (n *nemesis) siblingFaults(ctx context.Context, connection *grpc.ClientConn) (faults []siblingFault) {
	offers, routes := map[string][]string{}, map[[2]string][]string{}
	nodes := where(running(n.nodes), func(m *machine) bool { return len(n.group(m.group())) > 1 })
	lists := n.routeLists(ctx, connection, nodes)
	for i, m := range nodes {
		offers[m.id()] = append(announced(m.name, m.app), announced(serviceName, n.services[m])...)
		for _, entry := range lists[i] {
			name := simulator.FormatName(entry.GetName())
			for _, over := range entry.GetConnections() {
				if key := [2]string{m.id(), over.GetPeerNodeId()}; over.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER {
					routes[key] = append(routes[key], name)
				} else {
					offers[m.id()] = append(offers[m.id()], name)
				}
			}
		}
	}
	for _, m := range running(n.nodes) {
		for _, sibling := range where(n.group(m.group()), func(other *machine) bool { return other != m }) {
			add := func(kind string, names, except []string) {
				for _, name := range where(names, func(name string) bool { return !slices.Contains(except, name) }) {
					faults = append(faults, siblingFault{m.id(), kind, sibling.id(), name})
				}
			}
			held, offered := routes[[2]string{m.id(), sibling.id()}], offers[sibling.id()]
			add(missingRoute, offered, held)
			add(staleRoute, held, offered)
		}
	}
	return faults
}

// routeLists returns the route list of each node, or none for one that is away. It asks all at once, or a
// silent node would use up the time of the others, whose true faults would then pass for false findings.
func (n *nemesis) routeLists(ctx context.Context, connection *grpc.ClientConn, nodes []*machine) [][]*controllerpb.RouteEntry {
	lists := make([][]*controllerpb.RouteEntry, len(nodes))
	var asking sync.WaitGroup
	for i, m := range nodes {
		if n.isolated[m] {
			continue
		}
		asking.Go(func() {
			list, _ := controlplanepb.NewControlPlaneServiceClient(connection).ListNodeRoutes(ctx, &controlplanepb.Node{Id: m.id()})
			lists[i] = list.GetEntries()
		})
	}
	asking.Wait()
	return lists
}

// cutOff returns the ids of the nodes that run, and have only lost slim-cp.
func (n *nemesis) cutOff(found findings.List) (ids []string) {
	for _, m := range append(n.givenUp(found), where(running(n.nodes), func(m *machine) bool { return n.isolated[m] })...) {
		ids = append(ids, m.id())
	}
	return ids
}

// announced returns the name of an application with its instance id, if it runs.
func announced(name string, app *process.Process) []string {
	if app == nil {
		return nil
	}
	_, rest, _ := strings.Cut(app.Text(process.Stdout), "ready ")
	return []string{namePrefix + name + "/" + strings.Fields(rest)[0]}
}

// claims remembers when each fault was last there. Before its start anything may have been true.
type claims struct {
	start    time.Time
	lastTrue map[siblingFault]time.Time
	made     map[string]bool
}

func newClaims(start time.Time) *claims {
	return &claims{start, map[siblingFault]time.Time{}, map[string]bool{}}
}

// check returns what findings say against the present faults: outdated if it was true a moment ago,
// and untrue otherwise. No list tells a dead node from one that is cut off from slim-cp. So a finding
// may call a route to such a node stale, if it names that exception.
func (c *claims) check(found findings.List, faults []siblingFault, cutOff []string) (outdated, untrue []string) {
	now := time.Now()
	for _, fault := range faults {
		c.lastTrue[fault] = now
	}
	for _, finding := range found {
		if finding.GetSiblingFaults() == nil {
			untrue = append(untrue, "without routes: "+finding.GetCause())
		}
		node, claimed := finding.GetSubject().GetName(), finding.GetSiblingFaults()
		for kind, routes := range map[string]*slimcppb.FaultyRoutes{missingRoute: claimed.GetMissing(), staleRoute: claimed.GetStale()} {
			for _, name := range ownNames(routes) {
				last := c.start
				for _, sibling := range routes.GetSiblings() {
					fault := siblingFault{node, kind, sibling, name}
					doubted := slices.ContainsFunc(finding.GetRelated(), func(s *slimcppb.Subject) bool { return s.GetName() == sibling })
					if kind == staleRoute && slices.Contains(cutOff, sibling) && doubted {
						c.lastTrue[fault] = now
					}
					if seen := c.lastTrue[fault]; seen.After(last) {
						last = seen
					}
				}
				claim := fmt.Sprintf("%s %s to %s for %s", node, kind, routes.GetSiblings(), name)
				switch age := now.Sub(last); {
				case age > oldClaimAge || age > newClaimAge && !c.made[claim]:
					untrue = append(untrue, claim)
				case age > 0:
					outdated = append(outdated, "no longer true: "+claim)
				}
				c.made[claim] = true
			}
		}
	}
	return outdated, untrue
}

// ownNames returns the names of the standing applications among some routes, as a node's list has them.
func ownNames(routes *slimcppb.FaultyRoutes) (names []string) {
	for _, listed := range routes.GetNames() {
		name := fsm.Name{C0: listed.GetComponent0(), C1: listed.GetComponent1(), C2: listed.GetComponent2(), ID: fsm.NoInstance}
		copy(name.ID[:], listed.GetInstanceId())
		if strings.HasPrefix(name.String(), namePrefix) {
			names = append(names, name.String())
		}
	}
	return names
}

// The nemesis is only as good as its reading of a finding.
func TestNemesisClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		routes := func(name string, siblings ...string) *slimcppb.FaultyRoutes {
			return &slimcppb.FaultyRoutes{Names: []*slimcppb.Name{{Component0: "org", Component1: "drills", Component2: name}}, Siblings: siblings}
		}
		found := findings.List{{
			Subject:       &slimcppb.Subject{Name: "a/a1"},
			SiblingFaults: &slimcppb.SiblingFaults{Missing: routes("x", "a/a2"), Stale: routes("y", "a/a2", "a/a3")},
		}}
		faults := []siblingFault{{"a/a1", missingRoute, "a/a2", "org/drills/x/NULL_COMPONENT"}, {"a/a1", staleRoute, "a/a3", "org/drills/y/NULL_COMPONENT"}}
		c, late := newClaims(time.Now()), newClaims(time.Now())
		expect := func(c *claims, after time.Duration, faults []siblingFault, want [2]int) {
			<-time.After(after)
			if outdated, untrue := c.check(found, faults, []string{"a/a3"}); [2]int{len(outdated), len(untrue)} != want {
				t.Errorf("after %v: outdated %q and untrue %q, want %v of them", after, outdated, untrue, want)
			}
		}
		expect(c, s, faults, [2]int{0, 0})
		expect(c, 20*s, faults[:1], [2]int{1, 0})
		expect(late, 0, faults[1:], [2]int{0, 1})
		expect(c, 30*s, faults[:1], [2]int{0, 1})
		found[0].Related = []*slimcppb.Subject{{Name: "a/a2"}}
		expect(c, 0, faults[:1], [2]int{0, 1})
		found[0].Related = []*slimcppb.Subject{{Name: "a/a3"}}
		expect(c, 0, faults[:1], [2]int{0, 0})
	})
}
