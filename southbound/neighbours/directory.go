package neighbours

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// refreshInterval is how often the lists of neighbours are rebuilt without a call of Changed. That
	// picks up a new secret and the expiry of an old one, and resends a list that did not fit into a
	// stream's queue.
	refreshInterval = time.Second
	// After rebuilding the lists, Run sleeps restFactor times as long as that took. So the lists of a
	// busy fleet use at most a twentieth of one processor.
	restFactor = 19
)

// Audience identifies the sidecars that get the same list of neighbours.
type Audience struct {
	Group string
	// AcceptsLinks is true if the sidecar accepts links. Any other sidecar needs only the neighbours that it can dial.
	AcceptsLinks bool
}

// Directory sends each watcher its list of neighbours whenever that changes. Create it with New.
type Directory struct {
	view    func() *fsm.View
	keyring keyring.Keyring
	changed chan struct{}

	mu       sync.Mutex
	snapshot *listSnapshot
	watchers map[*watcher]struct{}
}

type watcher struct {
	audience Audience
	send     func(*slimcppb.NeighbourList) bool
	lastSent *slimcppb.NeighbourList
}

// New returns a directory that reads the latest state from view. It costs nothing while it has no watcher.
func New(view func() *fsm.View, keys keyring.Keyring) *Directory {
	return &Directory{
		view: view, keyring: keys, changed: make(chan struct{}, 1),
		snapshot: &listSnapshot{}, watchers: map[*watcher]struct{}{},
	}
}

// Watch calls send with the audience's list of neighbours before it returns, and with each newer list
// until the context ends. send must not block or change the list. If it returns false, it is called
// again later.
func (d *Directory) Watch(ctx context.Context, audience Audience, send func(*slimcppb.NeighbourList) bool) {
	w := &watcher{audience: audience, send: send}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watchers[w] = struct{}{}
	context.AfterFunc(ctx, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.watchers, w)
	})
	d.refreshSnapshot()
	d.sendIfChanged(w)
	d.Changed()
}

// Changed triggers a rebuild of the lists from the current state. It never blocks.
func (d *Directory) Changed() { sleep.Wake(d.changed) }

// Run keeps the watchers' lists current until the context ends.
func (d *Directory) Run(ctx context.Context) {
	for {
		var due <-chan time.Time
		if began := time.Now(); d.sendAll() {
			due = time.After(refreshInterval)
			sleep.For(ctx, min(restFactor*time.Since(began), refreshInterval))
		}
		select {
		case <-due:
		case <-d.changed:
		case <-ctx.Done():
			return
		}
	}
}

// sendAll sends each watcher its list if that has changed, and reports whether there is any watcher.
func (d *Directory) sendAll() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.watchers) == 0 {
		d.snapshot = &listSnapshot{} // Drop the snapshot, whose view would keep an old state in memory.
		return false
	}
	d.refreshSnapshot()
	for w := range d.watchers {
		d.sendIfChanged(w)
	}
	return true
}

func (d *Directory) refreshSnapshot() {
	if view, now := d.view(), time.Now(); view != d.snapshot.view || now.Sub(d.snapshot.createdAt) >= refreshInterval {
		d.snapshot = d.snapshot.next(view, d.keyring, now)
	}
}

func (d *Directory) sendIfChanged(w *watcher) {
	if list := d.snapshot.list(w.audience); sameList(list, w.lastSent) || w.send(list) {
		w.lastSent = list
	}
}
