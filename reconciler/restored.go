package reconciler

import (
	"sync"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
)

// firstGeneration is that of a state that was never restored.
const firstGeneration = 1

// generations remembers of which state the nodes' lists were read, over the
// leaderships of this process.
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

// deletionsWait returns how long the driver's node keeps routes that seem to be
// superfluous.
func (l *leadership) deletionsWait(view *fsm.View) release.Wait {
	wait := l.deletions.ToDelete()
	if l.deletions.Begun() && wait.Left == 0 && !l.late.waiting() {
		l.generations.note(view.Generation())
	}
	return wait
}
