package reconciler

import (
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
)

// firstGeneration is that of a state that was never restored.
const firstGeneration = 1

// generations records the last restore after which this process has read all nodes, over its leaderships.
type generations struct {
	mu   sync.Mutex
	read uint64
}

// restored reports whether a state was restored and its nodes' lists have not been
// read by this process since.
func (g *generations) restored(view *fsm.View) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return view.Generation() > max(g.read, firstGeneration)
}

func (g *generations) note(generation uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.read = max(g.read, generation)
}

// deletionsWait returns how long nodes keep routes that seem to be superfluous.
func (l *leadership) deletionsWait(view *fsm.View) release.Wait {
	l.noteRestoreRead(view)
	return l.deletions.ToDelete()
}

// noteRestoreRead records that all nodes have been read since a restore, once that is so. A later leadership
// of this process then holds up no deletion.
func (l *leadership) noteRestoreRead(view *fsm.View) {
	if l.deletions.Begun() && l.deletions.ToDelete().Left == 0 && !l.late.waiting() {
		l.generations.note(view.Generation())
	}
}
