package reconciler

import (
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
)

// firstGeneration is the generation of a state that was never restored.
const firstGeneration = 1

// restoreProgress records the last restore, by its generation, after which this process has read the
// connections and routes of all nodes. It outlasts leaderships.
type restoreProgress struct {
	mu                  sync.Mutex
	fullyReadGeneration uint64
}

// hasUnreadNodes reports whether the state was restored, and this process has not read the connections
// and routes of all nodes since.
func (g *restoreProgress) hasUnreadNodes(view *fsm.View) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return view.Generation() > max(g.fullyReadGeneration, firstGeneration)
}

func (g *restoreProgress) recordRead(generation uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.fullyReadGeneration = max(g.fullyReadGeneration, generation)
}

// deletionsWait returns how long, after a restore, nodes keep routes that seem to be superfluous.
func (l *leadership) deletionsWait(view *fsm.View) release.Wait {
	l.recordAllNodesRead(view)
	return l.restoreFreeze.DeletionWait()
}

// recordAllNodesRead checks whether the routes of all nodes have been read since a restore, and if so
// records that. A later leadership of this process then does not delay the deletion of routes again.
func (l *leadership) recordAllNodesRead(view *fsm.View) {
	if l.restoreFreeze.Begun() && l.restoreFreeze.DeletionWait().Left == 0 && !l.lateSites.isWaiting() {
		l.restoreProgress.recordRead(view.Generation())
	}
}
