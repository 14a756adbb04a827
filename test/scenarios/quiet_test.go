package scenarios_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// These tests are of what a healthy fleet must not say.

func (f *hubFleet) enforceGuard(rules ...*slimcppb.NameRule) {
	config := proto.CloneOf(f.View().Fleet())
	config.Names, config.Guard = &slimcppb.NameRules{Rules: rules}, &slimcppb.Guard{Trusted: []string{"a", "b"}}
	f.Apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
}

func TestCleanRebootOfAHubLeavesNoServiceWithoutAPath(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, hosts := range []string{"xy", "ab"} {
		for _, nearest := range []bool{true, false} {
			t.Run(fmt.Sprintf("instances at %s, nearest: %t", hosts, nearest), func(t *testing.T) {
				withHubs(t, world.Options{}, func(_ *testing.T, f *hubFleet) {
					f.enforceGuard(&slimcppb.NameRule{Match: "*/*/*"}, &slimcppb.NameRule{Match: "org/ns/service", Nearest: nearest})
					for i, group := range hosts {
						f.Network.Node(string(group) + "/n").Announce(simulator.NewName("org", "ns", "service", 0, uint64(i+1)))
					}
					bubble.Pass(15 * time.Second)
					for _, down := range []time.Duration{4 * time.Second, 15 * time.Second} {
						for _, hub := range []*simulator.Node{f.b, f.a} {
							f.ShutDown(hub)
							f.expectNever(slimcppb.Reason_REASON_NO_PATH, down)
							f.Start(hub)
							f.expectNever(slimcppb.Reason_REASON_NO_PATH, 20*time.Second)
						}
					}
				})
			})
		}
	}
}

func (f *hubFleet) expectNever(reason slimcppb.Reason, period time.Duration) {
	f.t.Helper()
	for began := time.Now(); time.Since(began) < period; bubble.Pass(100 * time.Millisecond) {
		all := diagnose.Faults(diagnose.Input{View: f.View(), Now: time.Now()}).Findings
		if found := all.Where(func(f *diagnose.Finding) bool { return f.Reason == reason }); len(found) > 0 {
			f.t.Fatalf("after %v: %q", time.Since(began), found.Texts())
		}
	}
}

// A new leader does not know that these routes were of channels, and tries to delete each.
func TestElectionLogsNoLineForEachLeftoverRoute(t *testing.T) {
	const channels = 20
	var log lockedLog
	withoutPins(t, world.Options{Log: &log}, []string{"a~b"}, func(_ *testing.T, s *sites) {
		s.addGroups("a", "b")
		for i := range channels {
			channel := world.NewChannel(fmt.Sprint("call-", i), "caller")
			s.each(channel.Join, "a/n", "b/n")
			s.each(channel.Leave, "a/n", "b/n")
		}
		bubble.Pass(time.Minute)
		s.Resign()
		s.Lead()
		bubble.Pass(time.Minute)
	})
	if !log.has("node cannot delete a route") {
		t.Fatal("the channels have left no route behind")
	}
	for line := range strings.Lines(log.text.String()) {
		if strings.Contains(line, "call-") && !strings.Contains(line, "[DEBUG]") {
			t.Fatal(line)
		}
	}
}
