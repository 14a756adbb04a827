package southbound_test

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

// The runtime keeps a stopped timer while most others run, as they do in a large fleet. If a call's timers kept its
// answer, the lists of a hub's nodes would fill the leader's memory although they are read one at a time.
func TestAnswerIsGarbageOnceItsCallerDropsIt(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		n := r.join("a", "n")
		for i := range 100 {
			defer time.AfterFunc(time.Duration(i+1)*time.Millisecond, func() {}).Stop()
		}
		answers := r.call(southbound.Call{NodeID: "a/n", Session: r.session("a/n"), Term: 1, ListConnections: true, Silent: func() {}})
		id := n.next().GetMessageId()
		defer time.AfterFunc(time.Hour, func() {}).Stop()
		n.send(connectionList(id, false, &controllerpb.ConnectionEntry{Id: 1}))
		n.send(connectionList(id, true))
		entry := weak.Make((<-answers).Connections[0])
		synctest.Wait()
		if runtime.GC(); entry.Value() != nil {
			t.Error("the answer is still in memory")
		}
	})
}
