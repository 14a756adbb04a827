package world

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

const (
	// settleTimeout is longer than every back-off and grace that may run one
	// after the other.
	settleTimeout = 20 * time.Minute
	// longestHold is that of a hub which has failed again and again.
	longestHold = 32 * time.Minute
	// restFor is longer than what a converged fleet may have to confirm yet: the
	// last lists after a registration are read within it.
	restFor = 15 * time.Second
	// quietFor is how long a settled world must not change by itself; two sweeps
	// fall into it.
	quietFor = 2*time.Minute + time.Second
)

// Settle waits until there is no defect and nothing happens any more, and then
// makes sure that an idle world stays as it is: no command in the log, only
// lists asked of nodes.
func (w *World) Settle() {
	w.t.Helper()
	w.AwaitEndOfHolds()
	w.Eventually("the world settles", settleTimeout, func() error {
		return firstDefects(append([]func() []string{w.leftovers}, w.checks()...))
	})
	var index uint64
	w.Eventually("the log comes to rest", settleTimeout, func() error {
		before := w.View().Index()
		time.Sleep(restFor)
		synctest.Wait()
		if index = w.View().Index(); index != before {
			return fmt.Errorf("%d commands in %v", index-before, restFor)
		}
		return nil
	})
	commands := w.Taps.commands()
	time.Sleep(quietFor)
	synctest.Wait()
	if now := w.Taps.commands(); now != commands {
		w.t.Fatalf("an idle control plane sent %d commands", now-commands)
	}
	if now := w.View().Index(); now != index {
		w.log.mu.Lock()
		defer w.log.mu.Unlock()
		w.t.Fatalf("an idle control plane wrote %d commands to its log, the last: %v", now-index, w.log.last)
	}
	if defects := w.Defects(); len(defects) > 0 {
		w.t.Fatalf("a settled world has %d defects:\n  %s", len(defects), strings.Join(defects, "\n  "))
	}
}

// Eventually waits until the check returns nil, and fails the test with its last
// error if that takes longer than the timeout.
func (w *World) Eventually(what string, timeout time.Duration, check func() error) {
	w.t.Helper()
	start, step := time.Now(), time.Millisecond
	for {
		synctest.Wait()
		err := check()
		if err == nil {
			return
		}
		if time.Since(start) > timeout {
			w.t.Fatalf("not within %v: %s: %v", timeout, what, err)
		}
		time.Sleep(step)
		step = min(step*2, time.Second)
	}
}

// AwaitEndOfHolds waits until no connected hub is held down. Routes move back to a hub when its hold ends.
func (w *World) AwaitEndOfHolds() {
	w.t.Helper()
	w.Eventually("no hub is held down", longestHold+time.Minute, func() error {
		for node := range w.View().Nodes() {
			if node.IsHeldDown() && node.Connected() {
				return fmt.Errorf("node %s is, until %v", node.ID, node.Aside.HeldUntil)
			}
		}
		return nil
	})
}

// Converge waits until messages arrive where they should and everything wanted
// is applied; tombstones may be there yet.
func (w *World) Converge() {
	w.t.Helper()
	w.Eventually("the world converges", settleTimeout, func() error { return firstDefects(w.checks()) })
}

// firstDefects returns what the first check that fails has found. A wait asks many times, and the
// later checks cost far more than the world itself.
func firstDefects(checks []func() []string) error {
	for _, check := range checks {
		if defects := check(); len(defects) > 0 {
			return fmt.Errorf("%d defects:\n  %s", len(defects), strings.Join(defects, "\n  "))
		}
	}
	return nil
}

// Defects returns everything that is not as it must be once the control plane
// has had the time it needs.
func (w *World) Defects() (defects []string) {
	for _, check := range w.checks() {
		defects = append(defects, check()...)
	}
	return append(defects, w.leftovers()...)
}

// leftovers returns what a converged world has yet to clear away.
func (w *World) leftovers() (defects []string) {
	view := w.View()
	for tombstone := range view.Tombstones() {
		defects = append(defects, fmt.Sprintf("tombstone of %s at %s", tombstone.Name, tombstone.Announcer.NodeID))
	}
	for node := range view.Nodes() {
		if node.IsAside() && node.Connected() {
			defects = append(defects, fmt.Sprintf("node %s has not stepped back: %v", node.ID, node.Aside.State))
		}
		for _, link := range view.GatewayLinks(node) {
			if node.Drained() && node.Connected() && view.Obstacle(link, node) == fsm.NoObstacle {
				defects = append(defects, fmt.Sprintf("link %s has not left the drained node %s", link.ID, node.ID))
			}
		}
	}
	for link := range view.Links() {
		if !link.Live() {
			defects = append(defects, fmt.Sprintf("deleted link %s of %s is still listed", link.ID, link.SourceNode))
		}
	}
	return defects
}

// DeliveryDefects returns the messages that do not arrive as they should.
func (w *World) DeliveryDefects() (defects []string) {
	for _, defect := range w.Network.Matrix().Complete(w.reach().Reaches) {
		if cannotHappen(defect) || w.strayCall(defect) {
			continue
		}
		// The topology asks for a path that is too long, and a rule for one that is missing.
		parts := strings.Split(defect.Name, "/")
		_, ruled := w.View().RuleOf(fsm.Name{C0: parts[0], C1: parts[1], C2: parts[2]})
		if defect.Kind != simulator.TooFar && (defect.Kind != simulator.Missing || !ruled) {
			defects = append(defects, defect.String())
		}
	}
	return append(defects, w.Echoes()...)
}

// strayCall reports whether a defect is about a service that the sender's group has no instance of
// and no route to. A stale route to a sibling then drops messages that nobody would have got.
func (w *World) strayCall(defect simulator.Defect) bool {
	parts := strings.Split(defect.Name, "/")
	if defect.Kind != simulator.Lossy || len(parts) != 3 {
		return false
	}
	// Nor does a message take such a route if the sender's own process has an instance.
	share, by := w.Network.Serve(defect.Sender, simulator.NewName(parts[0], parts[1], parts[2], ^uint64(0), ^uint64(0)))
	if share == 1 && slices.Equal(by, []string{defect.Sender}) {
		return true
	}
	view, group := w.View(), w.Network.Node(defect.Sender).Group()
	for record := range view.Instances(fsm.Name{C0: parts[0], C1: parts[1], C2: parts[2], ID: fsm.NoInstance}) {
		if slices.Contains(record.Groups(), group) || len(view.Paths(view.ClassOf(record)).Hops(group)) > 0 {
			return false
		}
	}
	return true
}

// checks returns all that must hold in a converged world, the cheapest first.
func (w *World) checks() []func() []string {
	view := w.View()
	return []func() []string{
		func() []string { return w.linkDefects(view, w.reach()) },
		func() []string { return w.nodeDefects(view) },
		func() []string { return w.routeDefects(view) },
		w.DeliveryDefects,
		func() []string {
			if err := view.Check(); err != nil {
				return []string{err.Error()}
			}
			return nil
		},
	}
}

// nodeDefects compares the node records with the processes.
func (w *World) nodeDefects(view *fsm.View) []string {
	var defects []string
	add := func(format string, args ...any) { defects = append(defects, fmt.Sprintf(format, args...)) }
	for _, node := range w.nodes {
		if failure := node.GaveUp(); failure != nil {
			add("node %s gave up: %v", node.ID(), failure)
		}
		record, known := view.Node(node.ID())
		running := node.Phase() != simulator.Stopped
		var announced []fsm.Name
		if running {
			for _, name := range node.Names() {
				announced = append(announced, Key(name))
			}
			slices.SortFunc(announced, fsm.Name.Compare)
			announced = slices.Compact(announced) // Several members of a channel may share a node.
		}
		if names := slices.Collect(view.NamesOf(node.ID())); !slices.Equal(names, announced) {
			add("node %s announces %v, the state has %v", node.ID(), announced, names)
		}
		switch {
		case running && (!known || len(record.Sessions) != 1 || record.State != fsm.NodePresent):
			add("running node %s (%s) is %+v in the state", node.ID(), node.Phase(), record)
		case running && record.Silent:
			add("node %s answers and is taken for silent", node.ID())
		case !running && known && record.State != fsm.NodeDeparted:
			add("stopped node %s is %+v in the state", node.ID(), record)
		}
	}
	return defects
}

// linkDefects compares the links of the state with what the topology asks for
// and with the connections that exist.
func (w *World) linkDefects(view *fsm.View, reach *reachability) []string {
	var defects []string
	add := func(format string, args ...any) { defects = append(defects, fmt.Sprintf(format, args...)) }
	for pair := range reach.pairs {
		if pair[0] > pair[1] {
			continue
		}
		link, ok := view.LinkBetween(pair[0], pair[1])
		switch {
		case !ok:
			add("there is no link %s~%s", pair[0], pair[1])
		case link.Status != fsm.LinkApplied || link.DisputedBy != "":
			add("link %s~%s is %s (%s), disputed by %q", pair[0], pair[1], link.Status, link.StatusMessage, link.DisputedBy)
		}
	}
	held := map[string]simulator.Link{}
	for _, connection := range w.Network.Links() {
		if other, twice := held[connection.ID]; twice {
			add("two connections %v and %v have one id", other, connection)
		}
		held[connection.ID] = connection
	}
	for link := range view.Links() {
		if !link.Live() {
			continue
		}
		if !reach.pairs[[2]string{link.SourceGroup, link.DestGroup}] {
			add("link %s of %s~%s is not wanted", link.ID, link.SourceGroup, link.DestGroup)
		}
		connection, ok := held[link.ID]
		if !ok || connection.Source != link.SourceNode || connection.Dest != link.DestNode {
			add("link %s is from %s to %s in the state, the connection is %v", link.ID, link.SourceNode, link.DestNode, connection)
		}
		delete(held, link.ID)
	}
	for _, connection := range held {
		add("orphan connection %v", connection)
	}
	slices.Sort(defects)
	return defects
}

// routeDefects compares the routes of the state with the nodes' own tables.
func (w *World) routeDefects(view *fsm.View) []string {
	var defects []string
	for node := range view.Nodes() {
		if node.Connected() && node.Acked < view.RulesRevision() && !view.ForwardingLinks(node.ID).Empty() {
			defects = append(defects, fmt.Sprintf("node %s has not confirmed the rules", node.ID))
		}
	}
	for route := range view.Routes(fsm.RouteFilter{}) {
		if _, refused := view.RefusalOf(route.Name, route.Announcer); refused && route.NodeID == fsm.TemplateSource {
			continue
		}
		if route.Status != fsm.RouteApplied && route.Status != fsm.RouteDeleted {
			defects = append(defects, fmt.Sprintf("route %s at %s over %s has status %d (%s)",
				route.Name, route.NodeID, route.LinkID, route.Status, route.Message))
		}
	}
	for _, node := range w.nodes {
		wanted := map[string]bool{}
		for link, record := range view.NodeRoutes(node.ID()) {
			wanted[record.Name.String()+" over "+link.ID] = true
		}
		held, harmless := Routes(node), sync.OnceValue(func() map[string]bool { return harmlessRoutes(view, node, wanted) })
		for route := range held {
			if !wanted[route] && !harmless()[route] {
				defects = append(defects, fmt.Sprintf("node %s holds route %s, which is not wanted", node.ID(), route))
			}
		}
		for _, route := range slices.Sorted(maps.Keys(wanted)) {
			if !held[route] {
				defects = append(defects, fmt.Sprintf("node %s lacks route %s", node.ID(), route))
			}
		}
	}
	return defects
}

// harmlessRoutes returns the routes that may stay although they are not wanted (protocol N6). The node
// cannot delete them, and all that is announced of their service is behind the same link. The routes of
// a channel are judged by where its messages arrive.
func harmlessRoutes(view *fsm.View, node *simulator.Node, wanted map[string]bool) map[string]bool {
	harmless := map[string]bool{}
	for _, entry := range node.Table() {
		for _, connection := range entry.Connections {
			over := " over " + connection.LinkID
			ok := !node.CanDelete(entry.Name, connection.ID)
			for instance := range view.Instances(Key(entry.Name)) {
				ok = ok && (wanted[instance.Name.String()+over] || instance.Name.C1 == channelSpace)
			}
			harmless[Key(entry.Name).String()+over] = ok
		}
	}
	return harmless
}

// Routes returns the routes over links that a node holds, each as "NAME over LINK".
func Routes(node *simulator.Node) map[string]bool {
	held := map[string]bool{}
	if node.Phase() == simulator.Stopped {
		return held
	}
	for _, entry := range node.Table() {
		for _, connection := range entry.Connections {
			if connection.Type == controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE {
				held[Key(entry.Name).String()+" over "+connection.LinkID] = true
			}
		}
	}
	return held
}
