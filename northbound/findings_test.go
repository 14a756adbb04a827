package northbound

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/channelids"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/findings"
)

// announceID announces an instance of org/ns/svc.
func (f *fleet) announceID(id string, instance int) {
	name, s := appName("svc"), f.sessions[id]
	name.InstanceId = fmt.Appendf(nil, "%16d", instance)
	s.sequence++
	f.do(&slimcppb.Announce{Session: s.name, Sequence: s.sequence, Changes: []*slimcppb.NameChange{{Name: name}}})
}

// Each of two moderators in the hub has a channel of the same name with a tenant.
func TestChannelsOfTenantsAreNoDeadEnd(t *testing.T) {
	f := serviceFleet(t, "abc", "", spokes("of-$group", "a", "$group"))
	for instance, tenant := range []string{"b/1", "b/1", "c/1", "c/1"} {
		f.announceID("a/1", instance)
		f.announceID(tenant, instance)
	}
	if f.confirmAll(); len(f.convergence().GetCauses()) > 0 {
		t.Error(findings.Of(f.convergence()))
	}
}

// The hub and tenant b share one service or channel. Tenant c reaches the hub, but b has no way back to c.
func TestOnlyIDsInPairsAreAChannel(t *testing.T) {
	const long = 2 * channelids.UnpairedTimeout
	for name, test := range map[string]struct {
		ids     map[string][]int
		age     time.Duration
		deadEnd bool
	}{
		"one copy at each site":       {map[string][]int{"a/1": {1}, "b/1": {2}}, 0, true},
		"a second copy has just come": {map[string][]int{"a/1": {1}, "a/2": {1}, "b/1": {2}, "b/2": {2}}, 0, true},
		"two copies at each site":     {map[string][]int{"a/1": {1}, "a/2": {1}, "b/1": {2}, "b/2": {2}}, long, true},
		"a channel at each site":      {map[string][]int{"a/1": {1, 2}, "b/1": {3, 4}, "b/2": {3, 4}}, long, false},
		"a member is joining":         {map[string][]int{"a/1": {1, 2}, "a/2": {1}, "b/1": {3, 4}, "b/2": {3, 4}}, 0, false},
		"one id stays alone":          {map[string][]int{"a/1": {1, 2}, "a/2": {1}, "b/1": {3, 4}, "b/2": {3, 4}}, long, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := serviceFleet(t, "abc", "", spokes("of-$group", "a", "$group"))
			f.register("a/2")
			f.register("b/2")
			for _, node := range slices.Sorted(maps.Keys(test.ids)) {
				for _, id := range test.ids[node] {
					f.announceID(node, id)
				}
			}
			f.confirmAll()
			f.clock = f.clock.Add(test.age)
			named := slices.ContainsFunc(f.convergence().GetCauses(), func(cause *slimcppb.Cause) bool {
				return cause.GetReason() == slimcppb.Reason_REASON_NO_PATH
			})
			if named != test.deadEnd {
				t.Errorf("the findings are %v", findings.Of(f.convergence()))
			}
		})
	}
}

func TestExplainChecksEveryInstance(t *testing.T) {
	f := working(t)
	for instance := range 30 {
		f.confirmAll()
		f.announceID("a/1", instance)
	}
	f.wantVerdict(t, "svc", "b", slimcppb.Reason_REASON_ROUTE_PENDING)
	f.wantSaid(t, "svc", "b", "more instances that are announced: 9")
}

func TestLimitSaysWhoHasUsedItUp(t *testing.T) {
	f := working(t)
	f.register("a/2")
	f.announce("a/2", "first", "zlast")
	for instance := range 3 {
		f.announceID("a/2", instance)
	}
	f.configure(&slimcppb.FleetConfig{Limits: &slimcppb.Limits{NamesPerGroup: 6}})
	wantLines(t, f.convergence().GetWarnings(),
		"group a has reached limits.names_per_group (6): its further names get no routes; node a/2 has 5, of which org/ns/svc has 3")
}

func TestRuleWithForeignWildcardsIsNamed(t *testing.T) {
	for match, foreign := range map[string]bool{
		"acme/pay/>": true, "acme/pay/#": true, "acme/+/ledger": true, "acme/{pay,bill}/*": true, "acme/pay/ledger-?": true, "acme/:ns/*": true,
		"acme/pay/*": false, "$group/*/*": false, "acme.org/pay_v2/ledger-1": false, "org/ns/c++": false,
	} {
		f := working(t)
		f.announce("a/1", "c++")
		f.addRule(&slimcppb.NameRule{Match: match, Announce: groupList("a")})
		if warnings := strings.Join(f.convergence().GetWarnings(), "\n"); strings.Contains(warnings, "is taken literally") != foreign {
			t.Errorf("%s: %s", match, warnings)
		}
	}
}

func TestPingAsksForPeers(t *testing.T) {
	f := working(t)
	f.register("b/2")
	from, _ := f.view().Node("b/2")
	to, _ := f.view().Node("a/1")
	for peer, missing := range map[string]bool{"1": false, "3": true} {
		options, response := f.options(), &slimcppb.PingResponse{}
		options.Nodes = &table{connections: []*controllerpb.ConnectionEntry{
			{ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_PEER, PeerNodeId: &peer},
			{ConnectionType: controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE, PeerNodeId: new("1")},
		}}
		name := fsm.Name{C0: "org", C1: "ns", C2: "app", ID: fsm.NoInstance}
		NewService(options).explainPing(t.Context(), response, pingEnd{node: from}, pingEnd{to, name})
		if findings.List(response.GetFindings()).With(slimcppb.Reason_REASON_PEER_MISSING).About("b").Any() != missing {
			t.Errorf("with the peer %s: %v", peer, response)
		}
	}
}
