package scenarios_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// answerProbes replaces the sidecars' answers about a suspect. It may delay them, and nil is no answer.
func (f *hubFleet) answerProbes(answer func(prober string) *slimcppb.LinkProbeResult) {
	f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
		if note.Of(call.Command).GetLinkProbe().GetEndpoint() == "" {
			return nil
		}
		return func(given *southbound.Answer) {
			given.Ack = note.Attach(&controllerpb.ConfigurationCommandAck{}, &slimcppb.SidecarNote{LinkProbeResult: answer(call.NodeID)})
		}
	})
}

// expectNoMark watches the hub a until just before a silent stream ends.
func (f *hubFleet) expectNoMark() {
	f.t.Helper()
	for range 70 {
		if bubble.Pass(100 * time.Millisecond); f.Record("a/n").IsAside() {
			f.t.Fatal("the hub is set aside")
		}
	}
}

func TestSlowProbeCanClearAHub(t *testing.T) {
	suite.Long(t)
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.answerProbes(func(prober string) *slimcppb.LinkProbeResult {
			if prober == "z/n" {
				return &slimcppb.LinkProbeResult{Failed: true}
			}
			bubble.Pass(time.Second)
			return &slimcppb.LinkProbeResult{Reached: true}
		})
		f.IsolateSilently(f.a)
		f.expectNoMark()
	})
}

func TestEveryNeighbourOfAHubGetsToProbeIt(t *testing.T) {
	suite.Long(t)
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		for i := range 4 {
			f.add(fmt.Sprint("site", i), "n", world.WithSidecar, world.NoExternal)
		}
		f.Settle()
		var asked sync.Map
		f.answerProbes(func(prober string) *slimcppb.LinkProbeResult {
			asked.Store(prober, true)
			return nil
		})
		f.IsolateSilently(f.a)
		f.expectNoMark()
		for link := range f.View().LinksOf("a/n") {
			if _, ok := asked.Load(link.SourceNode); !ok && link.PeerGroup("a") != "b" {
				t.Errorf("node %s was never asked", link.SourceNode)
			}
		}
	})
}

// The links of such a hub move to its other node.
func TestHubWithAPeerIsNotSuspected(t *testing.T) {
	suite.Long(t)
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.Join("a", "2", world.WithSidecar, withTLS, withServerKeepalive)
		f.Settle()
		f.PowerOff(f.a)
		f.expectNoMark()
	})
}

// A prober proves nothing while its control is dead too.
func TestTwoOfThreeHubsLosePowerTogether(t *testing.T) {
	suite.Long(t)
	for _, dead := range []string{"ab", "ac", "bc"} {
		withSites(t, world.Options{}, []string{"a~*", "b~*", "c~*"}, func(t *testing.T, s *sites) {
			hubs := map[rune]*simulator.Node{}
			for _, group := range "abc" {
				hubs[group] = s.Join(string(group), "n", world.WithSidecar, withTLS, withServerKeepalive)
			}
			s.add("x", "n", world.WithSidecar, world.NoExternal)
			s.add("y", "n", world.NoExternal) // It has no sidecar, so x is the only site that can be asked.
			s.Settle()
			for _, group := range dead {
				s.PowerOff(hubs[group])
			}
			bubble.Pass(5 * time.Second)
			for _, group := range dead {
				if !s.Record(hubs[group].ID()).IsAside() {
					t.Errorf("of the hubs %q, %c is not set aside", dead, group)
				}
			}
		})
	}
}
