package reconciler

import (
	"maps"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
)

// pinCheckDelay is the time from pinning a route to the route list that checks the pin. A node takes no
// command while it makes a list, so an earlier one would hold up the channel's next invitations.
const pinCheckDelay = 2 * time.Second

// pinCheck tracks whether the node handles pinned routes as the known SLIM releases do. Pins rely on
// behaviour that SLIM does not promise.
type pinCheck struct {
	// lastPinned is the route that was pinned last. The node's next route list has to show it.
	lastPinned                    mirror.Key
	nodeKeepsPins, pinningStopped bool
	// wasPinnedFromStart is true if lastPinned was set as pinned without its plain form before it. Even a
	// correct node then lists it with the pin's suffix, if an older version has made that the service's
	// text. Package siblings reports such a node.
	wasPinnedFromStart bool
}

// handlePinAnswer updates the mirror from the node's answer to the command that pins routes, and plans
// the check of the pins.
func (d *routeDriver) handlePinAnswer(routes []mirror.Key, answer southbound.Answer) {
	acks := answer.Ack.GetRoutesStatus()
	hasFailed := func(ack *controllerpb.RouteAck) bool { return !ack.GetSuccess() }
	isWhole := answer.AllRoutesDone || len(acks) == 2*len(routes)
	allDone := isWhole && !slices.ContainsFunc(acks, hasFailed)
	for _, route := range routes {
		d.mirror.RecordPin(route, allDone)
	}
	d.planPinCheck(routes[0], false, allDone, !isWhole || slices.ContainsFunc(acks[:min(len(acks), len(routes))], isRefusedSet))
}

// isRefusedSet reports whether the node has refused to set a route for another reason than a missing connection.
func isRefusedSet(ack *controllerpb.RouteAck) bool {
	return !ack.GetSuccess() && !isConnectionMissing(ack.GetErrorMsg())
}

// planPinCheck requests the node's lists if a pin has failed, or if no pin of this session has been checked yet.
func (d *routeDriver) planPinCheck(route mirror.Key, withoutPlain, allDone, isRefused bool) {
	switch {
	case isRefused:
		d.requestRead(resync.PinUnproven) // The node has refused the pinned route, but deleted the plain one all the same.
		if !d.pinCheck.nodeKeepsPins {
			d.stopPinning(route)
		}
	case !allDone:
		d.requestReadAfter(resync.PinUnproven, pinCheckDelay)
	case !d.pinCheck.nodeKeepsPins:
		d.pinCheck.lastPinned, d.pinCheck.wasPinnedFromStart = route, withoutPlain
		d.requestReadAfter(resync.PinUnproven, pinCheckDelay)
	}
}

func (d *driverState) stopPinning(route mirror.Key) {
	d.pinCheck.pinningStopped = true
	d.logger.Warn("node does not keep pinned routes, so its channels may cost links", "route", route.Name.Name())
}

// checkPins verifies the last pinned route against a fresh route list. If the node has lost that route,
// or lists it as a different name, its pinned routes are set again as plain ones, and it gets no
// further pins.
func (d *listDriver) checkPins(fresh map[string]*mirror.Link, list *southbound.Answer) {
	check := &d.pinCheck
	if check.nodeKeepsPins || check.lastPinned == (mirror.Key{}) {
		return
	}
	hasSuffix := namesWithPinSuffix(list.Routes)
	if name := check.lastPinned.Name; !check.pinningStopped && check.wasPinnedFromStart && hasSuffix[name] && !hasUnpinnedEntry(list.Routes, name) {
		check.lastPinned = mirror.Key{} // Inconclusive: only a list with both the plain and the suffixed name would show a fault. The next pin is checked instead.
		return
	}
	before, _ := d.mirror.Link(check.lastPinned.LinkID)
	if after := fresh[check.lastPinned.LinkID]; !check.pinningStopped && before != nil && after != nil {
		check.nodeKeepsPins = after.Routes[check.lastPinned.Name].IsPinned() && !hasSuffix[check.lastPinned.Name]
		// The mirror has no number (0) for a connection that was dialled but not listed yet.
		isSameConnection := (before.Number == 0 || after.Number == before.Number) && after.Revision == before.Revision
		if route := before.Routes[check.lastPinned.Name]; !check.nodeKeepsPins && route.IsPinned() && !route.MayBeForgotten() && isSameConnection {
			d.stopPinning(check.lastPinned)
		}
	}
	if !check.pinningStopped || list.Digest != nil {
		return
	}
	for id, link := range fresh { // Drop the routes that are listed only because of their pin, so that the plain routes are set again.
		maps.DeleteFunc(link.Routes, func(name fsm.NameKey, route mirror.Route) bool {
			return hasSuffix[name] && (route.IsPinned() || !d.mirror.HasRoute(id, name))
		})
	}
}

// hasUnpinnedEntry reports whether a list has an entry of a name without the pin's suffix.
func hasUnpinnedEntry(entries []*controllerpb.RouteEntry, key fsm.NameKey) bool {
	return slices.ContainsFunc(entries, func(entry *controllerpb.RouteEntry) bool {
		name, err := fsm.ParseName(entry.GetName())
		return err == nil && name == key.Name() && !fsm.IsPinnedName(entry.GetName())
	})
}

func namesWithPinSuffix(entries []*controllerpb.RouteEntry) map[fsm.NameKey]bool {
	hasSuffix := map[fsm.NameKey]bool{}
	for _, entry := range entries {
		if name, err := fsm.ParseName(entry.GetName()); err == nil && fsm.IsPinnedName(entry.GetName()) {
			hasSuffix[name.Key()] = true
		}
	}
	return hasSuffix
}
