package southbound_test

import (
	"testing"
	"testing/synctest"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// The tests of this file are about a sidecar that moves to this replica with its ledger (protocol H11).

var movedWithLedger = []string{note.Header, note.Continued}

// The sidecar gets a provisional answer, so the state may change between the sum and the session.
func TestAnOutdatedSumOfNamesHasTheListRead(t *testing.T) {
	for outdated, want := range map[bool]int{true: 1, false: 0} {
		run(t, func(t *testing.T, r *rig) {
			told := r.bursts()
			r.join("a", "1").announce("x")
			earlier := r.session("a/1")
			resume := r.replica.stall()
			n := r.behindSidecar("a", movedWithLedger)
			for note.OfReplicaAck(n.next().GetAck()).GetKnownNames() == nil {
				synctest.Wait()
			}
			if synctest.Wait(); outdated {
				r.replica.as(t, &slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
					Session: earlier.Proto(), Sequence: 100, Changes: []*slimcppb.NameChange{{Name: name("x").Proto(), Withdraw: true}},
				}}})
			}
			resume()
			if bubble.Pass(time.Second); len(told) != want {
				t.Errorf("outdated: %t, the leader is asked for %d lists", outdated, len(told))
			}
		})
	}
}

func TestAWithdrawalAfterAMoveIsUnverifiedOnlyIfTheNameWasAnnouncedAgain(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.join("a", "1").announce("once", "twice")
		synctest.Wait()
		n := r.behindSidecar("a", movedWithLedger)
		for i, command := range []*controllerpb.ConfigurationCommand{{RoutesToSet: routes("twice")}, {RoutesToDelete: routes("once", "twice")}} {
			n.say(note.Attach(command, &slimcppb.SidecarNote{Notice: &slimcppb.Notice{Number: uint64(i + 1), Resumed: true}}))
			bubble.Pass(time.Second)
		}
		for text, want := range map[string]bool{"once": false, "twice": true} {
			if _, kept := r.replica.store.View().NameRecord(name(text)); kept != want {
				t.Errorf("the name that was announced %s is kept: %t", text, kept)
			}
		}
		if sure := r.announced("a/1"); sure != "" {
			t.Errorf("the state has no doubt of %q", sure)
		}
	})
}
