package reconciler

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The report of the first loss never comes. The link heals under its id, and is lost again.
func TestSecondLossOfALinkIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &lone{t: t, store: fsm.New()}
		log.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: fsm.SchemaVersion}}})
		for _, id := range []string{"1", "2", "3"} {
			log.register(time.Now(), "a", id)
		}
		l, stop := log.lead()
		defer stop()
		wait(time.Second)
		view := log.store.View()
		node, _ := view.Node("a/1")
		d := &driver{l: l, id: node.ID, group: node.Group, mirror: newMirror(), ended: map[string]*endedLink{}}
		d.mirror.link("link")
		name := markedName{key: fsm.Name{C0: "org", C1: "ns", C2: "x"}.Key()}
		for loss := 1; loss <= 2; loss++ {
			d.noteEnded("link", slices.Values([]fsm.NameKey{name.key}))
			if left := d.ownWait(&comparison{view: view, node: node, hasPeers: true}, name).left; left != keepaliveLimit {
				t.Errorf("after loss %d the name waits for %v, want %v", loss, left, keepaliveLimit)
			}
			wait(time.Hour)
		}
	})
}
