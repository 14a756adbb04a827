package housekeeping

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// purgePeriod is the longest interval between two checks of the tombstones.
	purgePeriod = 5 * time.Second
	// purgeLimit bounds the ids or names in one purge command, and purgeBytes the size of its names.
	// Ids need no such bound, but a name may have 3 KiB.
	purgeLimit = 1000
	purgeBytes = 256 << 10
	// maxDeparted bounds the departed nodes that stay listed, since whoever can register can make up ids.
	maxDeparted = 10_000
	// confirmTimeout is how long a tombstone is kept for nodes that have not confirmed the deletion of
	// its routes. Such a node may keep its stream but ignore all commands.
	confirmTimeout = time.Minute
)

// retentionKey identifies entries of the state whose retention starts at the same time: the tombstones
// of one log entry, or one deleted link.
type retentionKey struct {
	linkID   string
	revision uint64
}

// runPurge periodically removes the tombstones that are older than the configured retention, by this
// leader's clock. Their routes must be confirmed as deleted, or confirmTimeout must have passed
// (protocol N9).
func (k *Keeper) runPurge(ctx context.Context) {
	seen := map[retentionKey]time.Time{}
	for {
		retention := time.Duration(k.Store.View().Fleet().GetGraces().GetTombstoneMs()) * time.Millisecond
		if !sleep.For(ctx, min(max(retention/4, 100*time.Millisecond), purgePeriod)) {
			return
		}
		k.expireNodes(ctx)
		k.proposePurge(ctx, k.findPurgeable(k.Store.View(), seen, retention))
	}
}

// proposePurge splits the purgeable tombstones of one scan into commands, and proposes them all. If
// each command needed its own scan, a backlog would slow its own removal down, and could grow without
// end.
func (k *Keeper) proposePurge(ctx context.Context, all *slimcppb.PurgeTombstones) {
	var commands []*slimcppb.PurgeTombstones
	for ids := range slices.Chunk(all.GetLinkIds(), purgeLimit) {
		commands = append(commands, &slimcppb.PurgeTombstones{LinkIds: ids})
	}
	for keys := all.GetKeys(); len(keys) > 0; {
		count := keysThatFit(keys)
		commands = append(commands, &slimcppb.PurgeTombstones{Keys: keys[:count]})
		keys = keys[count:]
	}
	for _, command := range commands {
		payload := &slimcppb.Command_PurgeTombstones{PurgeTombstones: command}
		if _, err := k.Propose(ctx, &slimcppb.Command{Payload: payload}); err != nil {
			k.Logger.Debug("tombstones were not purged", "error", err)
			return
		}
	}
}

// keysThatFit returns how many of the first keys make one command, and at least one.
func keysThatFit(keys []*slimcppb.TombstoneKey) (count int) {
	for bytes := 0; count < min(len(keys), purgeLimit) && bytes < purgeBytes; count++ {
		bytes += proto.Size(keys[count])
	}
	return count
}

// findPurgeable returns all tombstones and deleted links that may be removed. It records in seen when this
// leader first saw each.
func (k *Keeper) findPurgeable(view *fsm.View, seen map[retentionKey]time.Time, retention time.Duration) *slimcppb.PurgeTombstones {
	command := &slimcppb.PurgeTombstones{}
	now := time.Now()
	present := map[retentionKey]bool{}
	age := func(id retentionKey) time.Duration {
		present[id] = true
		if _, ok := seen[id]; !ok {
			seen[id] = now
		}
		return now.Sub(seen[id])
	}
	for tombstone := range view.Tombstones() {
		listed := age(retentionKey{revision: tombstone.Revision})
		if listed < retention {
			continue
		}
		// Wait for the nodes to confirm that the routes are deleted, but only for confirmTimeout. A
		// late node does not need the tombstone: its driver keeps the name dirty, and a new driver
		// reads the node's routes.
		if listed < confirmTimeout && !view.RemovalConfirmed(tombstone) {
			continue
		}
		command.Keys = append(command.Keys, &slimcppb.TombstoneKey{
			Name: tombstone.Name.Proto(), NodeId: tombstone.Announcer.NodeID, Revision: tombstone.Revision,
		})
	}
	for link := range view.Links() {
		if !link.Gone {
			continue
		}
		listed := age(retentionKey{linkID: link.ID, revision: link.SourceRevision})
		if listed >= retention {
			command.LinkIds = append(command.LinkIds, link.ID)
		}
	}
	maps.DeleteFunc(seen, func(id retentionKey, _ time.Time) bool { return !present[id] })
	return command
}

// expireNodes removes from the state the nodes that departed long ago, and the oldest departed ones
// beyond maxDeparted. The retention counts from the time stamped in the log (protocol D6). It also
// removes a group's last node that has shut down for good, once a new node has connected (protocol D9).
func (k *Keeper) expireNodes(ctx context.Context) {
	view := k.Store.View()
	expired := expiredNodes(view.Nodes(), time.Duration(view.Fleet().GetGraces().GetNodeRetentionMs())*time.Millisecond)
	for node := range view.Nodes() {
		if view.Replaced(node) {
			expired = append(expired, node.ID)
		}
	}
	for ids := range slices.Chunk(expired, purgeLimit) {
		k.Logger.Info("forgetting nodes that departed long ago, or were replaced", "nodes", len(ids))
		payload := &slimcppb.Command_ExpireNodes{ExpireNodes: &slimcppb.ExpireNodes{NodeIds: ids}}
		if _, err := k.Propose(ctx, &slimcppb.Command{Payload: payload}); err != nil {
			k.Logger.Debug("nodes were not forgotten", "error", err)
			return
		}
	}
}

// expiredNodes returns the ids of the departed nodes to forget. A retention of 0 has no limit. A
// drained node is kept, so that it stays drained.
func expiredNodes(nodes iter.Seq[*fsm.Node], retention time.Duration) []string {
	var departed []*fsm.Node
	for node := range nodes {
		if node.State == fsm.NodeDeparted && !node.Connected() && !node.Drained() {
			departed = append(departed, node)
		}
	}
	slices.SortFunc(departed, func(a, b *fsm.Node) int { return a.LastSession.At.Compare(b.LastSession.At) })
	var expired []string
	for i, node := range departed {
		if i < len(departed)-maxDeparted || retention > 0 && time.Since(node.LastSession.At) > retention {
			expired = append(expired, node.ID)
		}
	}
	return expired
}
