package raftnet

import (
	"testing"
	"testing/synctest"
	"time"
)

// A leader reports the commit of a restore in a request to append, before it sends the snapshot.
func TestALeadersLogNeedNotReachItsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log leaderCommitTracker
		expect := func(when string, want uint64) {
			t.Helper()
			if id, index := log.latest(); id != "a" || index != want {
				t.Errorf("%s the log of %q must reach index %d, want that of a and %d", when, id, index, want)
			}
		}
		log.recordCommit("a", 11)
		log.recordSnapshot(20)
		expect("after a later snapshot", 11)
		log.recordSnapshot(10)
		expect("after an earlier snapshot", 9)
		<-time.After(restoreGrace - time.Millisecond)
		log.recordCommit("a", 12)
		expect("while the leader could drop a restore", 9)
		<-time.After(time.Millisecond)
		log.recordCommit("a", 12)
		expect("afterwards", 12)
	})
}
