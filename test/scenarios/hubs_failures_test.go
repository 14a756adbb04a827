package scenarios_test

import (
	"errors"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/suite"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// crash returns three seconds after the node's unit has started it again.
func (f *hubFleet) crash(node *simulator.Node) {
	node.Kill()
	bubble.Pass(time.Second)
	f.Start(node)
	bubble.Pass(3 * time.Second)
}

// expectHold allows for the seconds since the hub a has returned.
func (f *hubFleet) expectHold(want time.Duration) {
	f.t.Helper()
	if got := max(time.Until(f.Record("a/n").Aside.HeldUntil), 0); got > want || got < want-10*time.Second {
		f.t.Fatalf("the hub is held down for %v, want %v", got, want)
	}
}

func withHeldDownHub(t *testing.T, play func(*testing.T, *hubFleet)) {
	t.Helper()
	withEachShape(t, world.Options{Journal: true}, func(t *testing.T, f *hubFleet) {
		for _, hold := range []time.Duration{0, 30 * time.Second, 2 * time.Minute} {
			f.crash(f.a)
			f.expectHold(hold)
		}
		f.expectCarrier("b")
		play(t, f)
	})
}

func TestHubInACrashLoopIsHeldDownForLongerEachTime(t *testing.T) {
	suite.Long(t)
	withHeldDownHub(t, func(t *testing.T, f *hubFleet) {
		f.losesNothing(func() {
			for _, minutes := range []time.Duration{8, 32, 32} {
				f.crash(f.a)
				f.expectHold(minutes * time.Minute)
			}
		})
		f.awaitStatus()
		f.expectCarrier("b")
		bubble.Pass(time.Hour)
		f.expectCarrier("a")
		f.crash(f.a)
		f.expectHold(0)
	})
}

func TestLogWarnsOfAHoldDownOnlyFromTheSecondFailure(t *testing.T) {
	var log lockedLog
	withHubs(t, world.Options{Log: &log}, func(t *testing.T, f *hubFleet) {
		for i, want := range []bool{false, true} {
			f.crash(f.a)
			if got := log.has("a hub is held down"); got != want {
				t.Errorf("after failure %d the log warns of a hold: %v", i+1, got)
			}
		}
	})
}

func TestHoldDownOfAHubEnds(t *testing.T) {
	suite.Long(t)
	for name, end := range map[string]func(*hubFleet){
		"by an undrain":      func(f *hubFleet) { f.setDrained(f.a, false) },
		"by a clean restart": func(f *hubFleet) { f.ShutDown(f.a); f.Start(f.a) },
		"in time under another leader": func(f *hubFleet) {
			f.Resign()
			f.Lead()
			bubble.Pass(110 * time.Second)
			f.expectCarrier("b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHeldDownHub(t, func(t *testing.T, f *hubFleet) {
				f.losesNothing(func() { end(f) })
				f.expectCarrier("a")
			})
		})
	}
}

func TestHeldDownHubCarriesWhatHasNoOtherPath(t *testing.T) {
	suite.Long(t)
	withHeldDownHub(t, func(t *testing.T, f *hubFleet) {
		f.losesNothing(func() {
			f.stepAside(f.b, "has stepped aside", 5*time.Second)
			f.ShutDown(f.b)
			f.expectCarrier("a")
			f.Start(f.b)
		})
		f.expectCarrier("b")
		f.PowerOff(f.b)
		f.expectGap(4200*time.Millisecond, siteIDs...)
	})
}

func TestOnlyFailuresHoldAHubDown(t *testing.T) {
	suite.Long(t)
	for name, event := range map[string]func(*hubFleet){
		"reboots":                  func(f *hubFleet) { f.ShutDown(f.a); f.Start(f.a) },
		"moves to another replica": func(f *hubFleet) { f.CloseStream(f.a) },
		"restarts without a spare": func(f *hubFleet) { f.ShutDown(f.b); bubble.Pass(time.Second); f.ShutDown(f.a); f.Start(f.a) },
	} {
		t.Run(name, func(t *testing.T) {
			withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
				for range 3 {
					event(f)
					bubble.Pass(10 * time.Second)
					f.expectHold(0)
				}
			})
		})
	}
}

func TestHungHubIsBypassedAndHeldDownTheSecondTime(t *testing.T) {
	suite.Long(t)
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		for _, hold := range []time.Duration{0, 30 * time.Second} {
			f.Hang(f.a, true)
			bubble.Pass(3 * time.Second)
			f.expectCarrier("b")
			if bubble.Pass(20 * time.Second); f.Record("a/n").Aside.State != fsm.Unreachable {
				t.Fatal("a hub that says no has returned")
			}
			f.Hang(f.a, false)
			bubble.Pass(3 * time.Second)
			f.expectHold(hold)
			bubble.Pass(40 * time.Second)
			f.expectCarrier("a")
		}
	})
}

func TestHubIsSuspectedWithoutItsReplica(t *testing.T) {
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.Isolate(f.a, true) // No stream is left on which a beat could be missed.
		f.PowerOff(f.a)
		f.expectGap(4200*time.Millisecond, siteIDs...)
	})
}

func TestHubOfTwoNodesIsSuspectedWhenBothAre(t *testing.T) {
	suite.Long(t)
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		second := f.Join("a", "2", world.WithSidecar, withTLS, withServerKeepalive)
		f.Settle()
		f.PowerOff(f.a)
		f.PowerOff(second)
		f.expectGap(4200*time.Millisecond, siteIDs...)
		f.Start(f.a)
		f.Start(second)
		bubble.Pass(3 * time.Second)
		f.expectHold(0)
	})
}

func TestNodesThatBecomeUnreachableOneByOneAreOneFailure(t *testing.T) {
	suite.Long(t)
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		nodes := []*simulator.Node{f.a, f.Join("a", "2", world.WithSidecar, withTLS, withServerKeepalive)}
		f.Settle()
		for _, node := range nodes {
			f.Hang(node, true)
			session, _ := f.Record(node.ID()).CommandSession()
			set := &slimcppb.SetAside{NodeId: node.ID(), Session: session.Name.Proto(), State: fsm.Unreachable}
			f.Apply(&slimcppb.Command{Term: f.View().LeaderTerm(), Payload: &slimcppb.Command_SetAside{SetAside: set}})
			bubble.Pass(time.Second)
		}
		for _, node := range nodes {
			f.Hang(node, false)
		}
		bubble.Pass(3 * time.Second)
		f.expectHold(0)
	})
}

func TestCleanRestartEndsASeriesOfFailures(t *testing.T) {
	suite.Long(t)
	withHeldDownHub(t, func(_ *testing.T, f *hubFleet) {
		f.ShutDown(f.a)
		f.Start(f.a)
		bubble.Pass(15 * time.Second)
		f.crash(f.a)
		f.expectHold(0)
	})
}

func TestHubThatRecoversBeforeTheProbesEndIsNotSetAside(t *testing.T) {
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.Taps.Set(func(*southbound.Call) func(*southbound.Answer) {
			return func(*southbound.Answer) { bubble.Pass(4 * time.Second) }
		})
		defer f.Taps.Set(nil)
		f.Hang(f.a, true)
		bubble.Pass(2500 * time.Millisecond)
		f.Hang(f.a, false)
		if bubble.Pass(5 * time.Second); f.Record("a/n").IsAside() {
			t.Error("the hub is set aside")
		}
	})
}

func TestNeighboursDoNotProbeForEverAHubThatIsCutOff(t *testing.T) {
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.Isolate(f.a, true)
		for _, want := range []bool{true, false} {
			f.Taps.Record()
			bubble.Pass(16 * time.Second)
			if questions := len(f.Taps.Commands("x/n")); (questions > 0) != want {
				t.Errorf("a prober gets %d questions; want some: %t", questions, want)
			}
		}
	})
}

func TestOnlyPodOfAHubIsReplacedWithoutALoss(t *testing.T) {
	suite.Long(t)
	for _, pause := range []time.Duration{100 * time.Millisecond, 3 * time.Second, 20 * time.Second} {
		withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
			f.losesNothing(func() {
				f.stepAside(f.a, "has stepped aside", 5*time.Second)
				f.EndPod(f.a)
				bubble.Pass(pause)
				f.Join("a", "next", world.WithSidecar, withTLS, withServerKeepalive)
			})
			f.expectCarrier("a")
		})
	}
}

func TestSuccessorOfAnEvictedPodWaitsForItsEnd(t *testing.T) {
	suite.Long(t)
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.losesNothing(func() {
			f.stepAside(f.a, "has stepped aside", 5*time.Second)
			f.Join("a", "next", world.WithSidecar, withTLS, withServerKeepalive)
			bubble.Pass(70 * time.Second)
			f.stepAside(f.a, "has stepped aside", time.Second)
			f.expectCarrier("b")
			f.EndPod(f.a)
		})
		f.expectCarrier("a")
	})
}

func TestLateSuccessorOfAPodReturnsInItsPlace(t *testing.T) {
	suite.Long(t)
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		f.stepAside(f.a, "has stepped aside", 5*time.Second)
		f.EndPod(f.a)
		bubble.Pass(3 * time.Minute)
		f.losesNothing(func() {
			f.Join("a", "next", world.WithSidecar, withTLS, withServerKeepalive)
			if bubble.Pass(10 * time.Millisecond); !f.Record("a/next").IsAside() {
				t.Error("the successor has no mark")
			}
		})
		f.expectCarrier("a")
	})
}

// The times are those of a node without peers, which needs two commands for a move.
func TestStoppingHubWaitsWhileANeighbourMovesItsRoutes(t *testing.T) {
	suite.Long(t)
	for delay, finishes := range map[time.Duration]bool{20 * time.Second: true, 50 * time.Second: false} {
		withHubs(t, world.Options{}, func(t *testing.T, f *hubFleet) {
			f.Taps.Set(func(call *southbound.Call) func(*southbound.Answer) {
				if call.NodeID != "x/n" || call.Command == nil {
					return nil
				}
				return func(*southbound.Answer) { bubble.Pass(delay) }
			})
			began := time.Now()
			_, err := f.StepAside(f.a)
			took := time.Since(began)
			if finishes && (err != nil || took < 40*time.Second) || !finishes && (!errors.Is(err, sidecar.ErrStepAsideTimeout) || took != 80*time.Second) {
				t.Errorf("with answers after %v, the wait ends after %v with %v", delay, took, err)
			}
			f.Taps.Set(nil)
		})
	}
}

func TestSiteWhoseConnectionsAreAllResetHasAnUnstableLink(t *testing.T) {
	suite.Long(t)
	for _, restarts := range []bool{false, true} {
		withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
			site := f.Network.Node("x/n")
			for range 4 {
				f.Network.Break(f.Link("a", "x").ID)
				bubble.Pass(time.Second)
				if restarts {
					f.ShutDown(site)
					f.Start(site)
					bubble.Pass(time.Second)
				}
				f.CloseStream(site)
				bubble.Pass(12 * time.Second)
			}
			if losses := f.Link("a", "x").Losses; losses.Unstable(time.Now()) == restarts {
				t.Errorf("restarts: %t; the losses are %+v", restarts, losses)
			}
		})
	}
}

// The hub notices the reset before the site's sidecar is back.
func TestLossesCountThatComeBetweenTwoStreamsOfASite(t *testing.T) {
	suite.Long(t)
	withEachShape(t, world.Options{}, func(t *testing.T, f *hubFleet) {
		site := f.Network.Node("x/n")
		for range 4 {
			f.Isolate(site, true)
			f.Network.Break(f.Link("a", "x").ID)
			bubble.Pass(500 * time.Millisecond)
			f.Isolate(site, false)
			bubble.Pass(12 * time.Second)
		}
		if losses := f.Link("a", "x").Losses; !losses.Unstable(time.Now()) {
			t.Errorf("the losses are %+v", losses)
		}
	})
}
