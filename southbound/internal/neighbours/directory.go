package neighbours

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/keyring"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// period is how often the lists are made without a call of Changed. That finds a new secret, the
	// end of an old one, and a list for which a stream had no room.
	period = time.Second
	// restFactor keeps the lists of a busy fleet to a twentieth of one processor.
	restFactor = 19
)

// Site is whom a list is for.
type Site struct {
	Group string
	// Accepts says that the sidecar accepts links. Any other needs only the neighbours that it can dial.
	Accepts bool
}

// Directory sends each watcher its list whenever that changes. Create it with New.
type Directory struct {
	view    func() *fsm.View
	keyring keyring.Keyring
	changed chan struct{}

	mu       sync.Mutex
	edition  *edition
	watchers map[*watcher]struct{}
}

type watcher struct {
	site Site
	send func(*slimcppb.NeighbourList) bool
	sent *slimcppb.NeighbourList
}

// New returns a directory of the newest view. It costs nothing while nobody watches.
func New(view func() *fsm.View, keys keyring.Keyring) *Directory {
	return &Directory{
		view: view, keyring: keys, changed: make(chan struct{}, 1),
		edition: &edition{}, watchers: map[*watcher]struct{}{},
	}
}

// Watch sends the site's list before it returns, and each newer one until the context ends. The
// function send must not block or change the list. If it returns false, it is called again later.
func (d *Directory) Watch(ctx context.Context, site Site, send func(*slimcppb.NeighbourList) bool) {
	w := &watcher{site: site, send: send}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watchers[w] = struct{}{}
	context.AfterFunc(ctx, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.watchers, w)
	})
	d.renew()
	d.tell(w)
	d.Changed()
}

// Changed makes the lists follow the state at once. It never blocks.
func (d *Directory) Changed() { sleep.Wake(d.changed) }

// Run keeps the watchers' lists current until the context ends.
func (d *Directory) Run(ctx context.Context) {
	for {
		var due <-chan time.Time
		if began := time.Now(); d.tellAll() {
			due = time.After(period)
			sleep.For(ctx, min(restFactor*time.Since(began), period))
		}
		select {
		case <-due:
		case <-d.changed:
		case <-ctx.Done():
			return
		}
	}
}

// tellAll reports whether anybody watches.
func (d *Directory) tellAll() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.watchers) == 0 {
		d.edition = &edition{} // Its view would keep an old state in memory.
		return false
	}
	d.renew()
	for w := range d.watchers {
		d.tell(w)
	}
	return true
}

func (d *Directory) renew() {
	if view, now := d.view(), time.Now(); view != d.edition.view || now.Sub(d.edition.at) >= period {
		d.edition = d.edition.next(view, d.keyring, now)
	}
}

func (d *Directory) tell(w *watcher) {
	if list := d.edition.list(w.site); sameList(list, w.sent) || w.send(list) {
		w.sent = list
	}
}
