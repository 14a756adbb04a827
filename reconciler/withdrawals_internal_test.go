package reconciler

import (
	"maps"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
)

// A route list holds every name of the fleet, so only a withdrawal that may be of a lost route
// costs one. An audit from an older view would leave the withdrawn name alone (protocol N7, N8).
func TestWhichWithdrawalsAreAuditedAfterwards(t *testing.T) {
	lose := func(d *driver) {
		d.noteEnded("old", maps.Keys(d.mirror.link("old").routes))
		delete(d.mirror.links, "old")
	}
	for name, c := range map[string]struct {
		before  func(*driver)
		audited bool
	}{
		"an application has ended":   {func(*driver) {}, false},
		"the node routes the name":   {func(d *driver) { d.mirror.link("old").routes[timerName.Key()] = heldRoute{} }, true},
		"it has just lost a link":    {func(d *driver) { lose(d); wait(keepaliveLimit - time.Second) }, true},
		"it lost a link a while ago": {func(d *driver) { lose(d); wait(keepaliveLimit) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			withSource(t, func(t *testing.T, d *driver, view *fsm.View, _ *fsm.Link) {
				d.reading = readNothing
				c.before(d)
				index := view.Index() + 1
				d.forget(timerName.Key(), index)
				if (d.reading == readBoth) != c.audited || (d.minIndex == index) != c.audited {
					t.Errorf("the driver is in state %d and waits for index %d; the withdrawal has index %d", d.reading, d.minIndex, index)
				}
			})
		})
	}
}
