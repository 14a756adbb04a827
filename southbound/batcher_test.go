package southbound_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/bubble"
)

// Each moment at which something is proposed costs a log entry.
func TestManyRegistrationsShareLogEntries(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		const nodes, interval = 150, 3 * time.Millisecond
		sent := map[string]time.Time{}
		for i := range nodes {
			n := r.open(true)
			sent[fmt.Sprint("a/n", i)] = time.Now()
			n.send(registerMessage(request("a", fmt.Sprint("n", i))))
			bubble.Pass(interval)
		}
		bubble.Pass(time.Second)
		moments, prompt := map[time.Time]bool{}, 0
		for id, at := range sent {
			node, ok := r.replica.store.View().Node(id)
			if !ok || node.CreatedAt.Sub(at) > 100*time.Millisecond {
				t.Fatalf("%s was not registered within 100 ms: %v", id, node)
			}
			if node.CreatedAt.Equal(at) {
				prompt++
			} else {
				moments[node.CreatedAt] = true
			}
		}
		if prompt != 50 || len(moments) > 5 {
			t.Errorf("%d nodes were registered at once, the others at %d moments", prompt, len(moments))
		}
		begun := time.Now()
		if r.join("a", "late"); time.Since(begun) > 0 {
			t.Errorf("a node waited %v after the others had registered", time.Since(begun))
		}
	})
}
