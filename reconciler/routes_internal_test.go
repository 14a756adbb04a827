package reconciler

import (
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
)

func TestAnUndeletableRouteHidesNoOtherSurplus(t *testing.T) {
	lag(t, func(l *lagging) {
		d := l.routed()
		link, _ := l.pair()
		view := l.view()
		node, _ := view.Node(d.id)
		d.mu.Lock()
		defer d.mu.Unlock()
		d.mirror.RecordRefusedDeletion(mirror.Key{LinkID: link.ID, Name: fsm.Name{C0: "undeletable"}.Key()})
		d.mirror.RecordSet(mirror.Key{LinkID: link.ID, Name: fsm.Name{C0: "stray"}.Key()}, false)
		if names := d.routes.scanAllNames(view, node, view.ForwardingLinks(d.id), false).Names; len(names) != 2 {
			t.Errorf("%d names differ, want 2", len(names))
		}
	})
}
