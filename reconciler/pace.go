package reconciler

import "time"

const (
	// pacedLinks is the number of links from which a node's driver pauses between its passes.
	pacedLinks = 200
	// pausePerLink is some fifty times what a pass spends on a link.
	pausePerLink = 100 * time.Microsecond
	// maxPause is what a change waits at most.
	maxPause = 250 * time.Millisecond
)

// pace keeps the driver of a hub from going over all its links for each change of one, which would
// cost the square of its tenants when they arrive. The first change after a pause is not delayed,
// and those that follow it closely are taken together.
type pace struct {
	links int                    // of the node, at the last pass over them
	next  map[workKind]time.Time // when the next pass may begin
}

// wait returns the time until a pass may begin. If that is now, the pass counts as begun.
func (p *pace) wait(what workKind) time.Duration {
	if p.links < pacedLinks {
		return 0
	}
	if wait := time.Until(p.next[what]); wait > 0 {
		return wait
	}
	if p.next == nil {
		p.next = map[workKind]time.Time{}
	}
	p.next[what] = time.Now().Add(min(time.Duration(p.links)*pausePerLink, maxPause))
	return 0
}

// hurry lets the next pass begin at once.
func (p *pace) hurry(what workKind) { delete(p.next, what) }
