package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/text/unicode15"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Errors of the commands with which operators change the topology. Operators see their texts.
var (
	ErrConfigManaged  = errors.New("topology is config-managed; change the config file and run \"slim-cp topology apply --config FILE\"")
	ErrUnknownSegment = errors.New("no such segment")
	ErrDefaultSegment = errors.New("the default segment cannot be removed; remove its links instead")
	ErrUnknownEdge    = errors.New("no such link in the segment")
	// ErrFleetChanged refuses a change that is based on an older revision of the fleet configuration.
	ErrFleetChanged = errors.New("the fleet configuration has changed since that index: read it again, and repeat your change")
)

// setFleetConfig replaces the fleet configuration. If a replica has submitted it from its configuration
// file, that file's fingerprint is stored with the replica (protocol T1, T2).
func (a *applier) setFleetConfig(command *slimcppb.SetFleetConfig) Result {
	if read := command.GetIfIndex(); a.hasSiblingSchema() && read != 0 && read != a.meta.FleetRevision {
		return Result{Err: ErrFleetChanged}
	}
	if err := a.validateTemplateOutput(command.GetConfig(), command.GetRendered()); err != nil {
		return Result{Err: err}
	}
	var secretChanges []secretChange
	if a.RemembersSecrets() && command.GetConfig() != nil {
		secretChanges = a.secretChangesOf(command.GetConfig())
	}
	if err := a.checkSecretChanges(secretChanges, a.commandTime()); err != nil {
		return Result{Err: err}
	}
	if id := command.GetReplicaId(); id != "" {
		// The fingerprint identifies the file that the replica has submitted (protocol T2).
		if err := a.changeReplica(id, func(r *Replica) { r.Fingerprint = bytes.Clone(command.GetFingerprint()) }); err != nil {
			return Result{Err: err}
		}
	}
	if command.GetConfig() == nil {
		return Result{}
	}
	if !proto.Equal(a.fleet.GetLimits(), command.GetConfig().GetLimits()) {
		a.resyncNodesAtNameLimit()
	}
	before, rendered, enforcers := a.fleet, a.rendered, a.guardEnforcingGroups()
	a.fleet, a.rendered = command.GetConfig(), command.GetRendered()
	a.meta.FleetRevision = a.index()
	a.changes.Fleet, a.changes.Secrets = true, true
	if !proto.Equal(before.GetNames(), a.fleet.GetNames()) {
		a.onNameRulesChanged()
	}
	if !slices.Equal(enforcers, a.guardEnforcingGroups()) {
		a.onGuardChanged()
	} else if !proto.Equal(before.GetTopology(), a.fleet.GetTopology()) || !sameSegments(rendered, a.rendered) {
		a.onTopologyChanged() // other changes of the configuration affect no path
	}
	a.applySecretChanges(secretChanges)
	a.updateSecretEvictions(before)
	return Result{}
}

// onNameRulesChanged compiles the rules for names again. If the old or the new rules are enforced,
// routes may change, so it raises TreesRevision.
func (a *applier) onNameRulesChanged() {
	enforced := a.rules.Enforced()
	a.compileRules()
	if enforced || a.rules.Enforced() {
		a.bumpTreesRevision()
	}
}

// onTopologyChanged rebuilds the graph, deletes the links that the topology no longer allows, and creates
// those that it requires.
func (a *applier) onTopologyChanged() {
	before := a.graph
	a.graph = a.buildGraph(a.presentGroups())
	if a.hasFlowSchema() && !a.otherPairsChanged && len(a.graph.Bypassed()) == 0 { // With a bypassed (drained or aside) group, even a new leaf can change paths, by making the detour too long: see KeepsPaths.
		if leaves, ok := a.graph.NewLeaves(before); ok && a.attachLeaves(leaves) {
			return
		}
	}
	a.syncAllLinksWithTopology()
}

// syncAllLinksWithTopology deletes and creates links until those of all groups match a new graph. It
// raises TreesRevision, since any path may have changed.
func (a *applier) syncAllLinksWithTopology() {
	a.invalidatePaths()
	if a.meta.ActiveSchema >= historySchema {
		for _, group := range a.presentGroups() {
			a.syncGroupWithTopology(UnlinkedGroup{Group: group}, "")
		}
		return
	}
	var forbidden []*Link
	for pair := range scan(a.pairs) {
		if link, ok := a.Link(pair.linkID); ok && !a.graph.Allowed(pair.a, pair.b) {
			forbidden = append(forbidden, link)
		}
	}
	for _, link := range forbidden {
		a.deleteLink(link, reasonNotAllowed)
	}
	for _, group := range a.presentGroups() {
		a.ensureLinks(group, "")
	}
}

// attachLeaves is the cheap path for a topology change that only gives the groups in leaves their first
// edge, as when a hub gets a tenant. The other groups keep their links and paths, so their nodes need
// not confirm all routes again. It does nothing and returns false if other routes may change after all.
func (a *applier) attachLeaves(leaves []string) bool {
	if slices.ContainsFunc(leaves, func(group string) bool { return a.groupChangesOtherRoutes(a.graph, group) }) {
		return false
	}
	var records []*NameRecord
	for _, group := range leaves {
		for id := range a.Members(group) {
			for name := range a.NamesOf(id) {
				record, _ := a.NameRecord(name)
				records = append(records, record)
				if s := a.serviceOf(&name); s != nil && (a.prefersNearest(name) || a.graph.HasRing() || a.mayHaveDeadEnd(s)) {
					return false // the paths to the service's other instances may change
				}
			}
		}
	}
	for tombstone := range a.Tombstones() {
		if slices.Contains(leaves, tombstone.Announcer.Group) {
			return false // with the new edge, more nodes would have to confirm that this name's routes are deleted
		}
	}
	for _, record := range records {
		a.setAnnouncers(record.Name, record.Announcers) // gives the name a new revision
	}
	ends := slices.Clone(leaves)
	for _, group := range leaves {
		a.blockedChanges.groups = append(a.blockedChanges.groups, group)
		a.blockedChanges.addedOrRemoved = append(a.blockedChanges.addedOrRemoved, addedOrRemovedGroup{group: group})
		// The links of the leaf's neighbours are synced too, in order of name, so that the group with
		// the smaller name dials, as after any other topology change. The exception is an edge from a
		// rendered template: it exists because the leaf has just appeared, so the leaf dials.
		if a.command.GetSetRenderedSegments() == nil {
			ends = append(ends, a.graph.Neighbors(group)...)
		}
		for id := range a.Members(group) {
			a.addNodeToFeed(id) // the leader treats the node as if its group had just appeared
		}
	}
	slices.Sort(ends)
	for _, group := range slices.Compact(ends) {
		a.syncGroupWithTopology(UnlinkedGroup{Group: group}, "")
	}
	return true
}

// invalidatePaths records that any path between groups may have changed. It raises TreesRevision, and
// has the pairs of groups that paths avoid recomputed after the command.
func (a *applier) invalidatePaths() {
	a.blockedChanges.recomputeAll = true
	a.bumpTreesRevision()
}

// presentGroups returns the sorted names of the groups that have a node which is neither departed nor
// leaving. These are the groups of the topology's graph.
func (t *tables) presentGroups() []string {
	return t.groupsWhere(func(group *Group) bool { return group.Present > 0 && group.Name != "" })
}

func (a *applier) bumpTreesRevision() {
	a.meta.TreesRevision = a.index()
	if a.meta.ActiveSchema >= diagnosisSchema {
		a.meta.TreesChangedAt = a.now()
	}
	a.changes.Trees = true
}

// updateGraphForGroup adds a group to the graph (came is true) when it gets its first present node, one
// that is neither departed nor leaving. It removes the group when that loses its last such node.
func (a *applier) updateGraphForGroup(group string, came bool) {
	if group == "" || a.loading {
		return
	}
	moved := addedOrRemovedGroup{group: group}
	if !came {
		moved.graphBefore = a.graph
	}
	after, othersChanged := a.graph.Regroup(group, came)
	a.graph, a.otherPairsChanged = after, a.otherPairsChanged || othersChanged
	a.blockedChanges.groups = append(a.blockedChanges.groups, group)
	a.blockedChanges.addedOrRemoved = append(a.blockedChanges.addedOrRemoved, moved)
	if a.groupChangesOtherRoutes(cmp.Or(moved.graphBefore, after), group) {
		a.bumpTreesRevision()
	}
}

func (a *applier) addSegment(command *slimcppb.AddSegment) Result {
	switch name := command.GetName(); {
	case a.ConfigManaged():
		return Result{Err: ErrConfigManaged}
	case name == "":
		return Result{Err: fmt.Errorf("%w: segment name is empty", ErrInvalid)}
	case !a.HasSegment(name):
		a.segments.set(&Segment{Name: name}) // it has no edges yet, so the graph stays
	}
	return Result{}
}

func (a *applier) removeSegment(command *slimcppb.RemoveSegment) Result {
	name := command.GetName()
	switch {
	case a.ConfigManaged():
		return Result{Err: ErrConfigManaged}
	case name == DefaultSegment:
		return Result{Err: ErrDefaultSegment}
	case !a.HasSegment(name):
		return Result{Err: ErrUnknownSegment}
	}
	removed, _ := a.managedSegment(name)
	a.segments.delete(removed)
	if len(removed.Edges) > 0 || a.meta.ActiveSchema < historySchema {
		a.onTopologyChanged()
	}
	return Result{}
}

// resolveEdge looks up the segment of a command that adds or removes an edge through the API. It also
// returns the edge, with its two groups sorted.
func (a *applier) resolveEdge(name, groupA, groupB string) (*Segment, [2]string, error) {
	edge := [2]string{min(groupA, groupB), max(groupA, groupB)}
	if a.ConfigManaged() {
		return nil, edge, ErrConfigManaged
	}
	segment, ok := a.managedSegment(name)
	if !ok {
		return nil, edge, ErrUnknownSegment
	}
	return segment, edge, nil
}

func compareEdges(a, b [2]string) int { return slices.Compare(a[:], b[:]) }

func (a *applier) addEdge(command *slimcppb.AddEdge) Result {
	segment, edge, err := a.resolveEdge(command.GetSegment(), command.GetGroupA(), command.GetGroupB())
	if err != nil {
		return Result{Err: err}
	}
	for _, group := range edge {
		if err := a.checkGroup(group); err != nil || group == "" {
			return Result{Err: fmt.Errorf("%w: group %s", ErrInvalid, unicode15.Quote(group))}
		}
	}
	if edge[0] == edge[1] {
		return Result{Err: fmt.Errorf("%w: group %s cannot be linked with itself", ErrInvalid, unicode15.Quote(edge[0]))}
	}
	at, found := slices.BinarySearchFunc(segment.Edges, edge, compareEdges)
	if found {
		return Result{}
	}
	segment = &Segment{Name: segment.Name, Edges: slices.Insert(slices.Clone(segment.Edges), at, edge)}
	a.segments.set(segment)
	before := a.graph
	a.graph = before.WithEdge(segment.toFileForm(), edge[0], edge[1])
	leaves := a.graph.NewEnds(before, edge[:]...)
	// An edge to a group that has no present node changes no link or path yet.
	if !a.hasFlowSchema() || len(leaves) == 0 && a.graph.Allowed(edge[0], edge[1]) || !a.attachLeaves(leaves) {
		a.syncAllLinksWithTopology()
	}
	return Result{}
}

func (a *applier) removeEdge(command *slimcppb.RemoveEdge) Result {
	segment, edge, err := a.resolveEdge(command.GetSegment(), command.GetGroupA(), command.GetGroupB())
	if err != nil {
		return Result{Err: err}
	}
	at, found := slices.BinarySearchFunc(segment.Edges, edge, compareEdges)
	if !found {
		return Result{Err: ErrUnknownEdge}
	}
	a.segments.set(&Segment{Name: segment.Name, Edges: slices.Delete(slices.Clone(segment.Edges), at, at+1)})
	a.onTopologyChanged()
	return Result{}
}
