package reconciler

import (
	"maps"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/release"
)

// A route list holds every name of the fleet, so only a withdrawal that may be of a lost route
// costs one. Many such withdrawals share it (protocol N7).
func TestWhichWithdrawalsAreAuditedAfterwards(t *testing.T) {
	lose := func(d *driver) {
		d.recordLostRoutes("old", maps.Keys(d.mirror.GetOrAddLink("old").Routes))
		d.mirror.RemoveLink("old")
	}
	for name, c := range map[string]struct {
		before  func(*driver)
		audited bool
	}{
		"an application has ended":   {func(*driver) {}, false},
		"the node routes the name":   {func(d *driver) { d.mirror.GetOrAddLink("old").Routes[timerName.Key()] = mirror.Route{} }, true},
		"it has just lost a link":    {func(d *driver) { lose(d); wait(release.KeepaliveTimeout - time.Second) }, true},
		"it lost a link a while ago": {func(d *driver) { lose(d); wait(release.KeepaliveTimeout) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			withSource(t, func(t *testing.T, d *driver, _ *fsm.View, _ *fsm.Link) {
				d.l = newLeadership(d.l.Options, rerouteTerm) // Nobody works its timers off.
				defer d.l.linkQueue.ShutDown()
				defer d.l.routeQueue.ShutDown()
				defer d.l.timers.ShutDown()
				c.before(d)
				others := d.l.timers.Len()
				for range 10 {
					d.routes.onWithdrawal(timerName.Key())
				}
				wait(2 * unverifiedCheckInterval)
				if audits := d.l.timers.Len() - others; (audits == 1) != c.audited || audits > 1 {
					t.Errorf("%d audits are due", audits)
				}
			})
		})
	}
}
