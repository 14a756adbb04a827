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
	// purgePeriod is how often tombstones are checked, at most.
	purgePeriod = 5 * time.Second
	// purgeLimit bounds one command. That many ids always fit into it, but a name may have 3 KiB.
	purgeLimit = 1000
	purgeBytes = 256 << 10
	// maxDeparted nodes stay listed. Whoever can register can make up ids.
	maxDeparted = 10_000
	// confirmLimit is how long a tombstone waits for the nodes that forwarded its
	// name. One of them may keep its stream and obey nothing.
	confirmLimit = time.Minute
)

// removal identifies what ages together: the tombstones of one log entry, or one deleted link.
type removal struct {
	linkID   string
	revision uint64
}

// purge drops tombstones that have been listed for the retention, by this leader's
// clock, and whose removal is confirmed or was waited for long enough (protocol N9).
func (k *Keeper) purge(ctx context.Context) {
	seen := map[removal]time.Time{}
	for {
		retention := time.Duration(k.Store.View().Fleet().GetGraces().GetTombstoneMs()) * time.Millisecond
		if !sleep.For(ctx, min(max(retention/4, 100*time.Millisecond), purgePeriod)) {
			return
		}
		k.expire(ctx)
		k.drop(ctx, k.purgeable(k.Store.View(), seen, retention))
	}
}

// drop splits what one search has found into commands. With a search for each command, a backlog would
// slow its own removal down, and could grow without end.
func (k *Keeper) drop(ctx context.Context, all *slimcppb.PurgeTombstones) {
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

// purgeable returns all that may go, and keeps in seen when the rest was first seen.
func (k *Keeper) purgeable(view *fsm.View, seen map[removal]time.Time, retention time.Duration) *slimcppb.PurgeTombstones {
	command := &slimcppb.PurgeTombstones{}
	now := time.Now()
	present := map[removal]bool{}
	age := func(id removal) time.Duration {
		present[id] = true
		if _, ok := seen[id]; !ok {
			seen[id] = now
		}
		return now.Sub(seen[id])
	}
	for tombstone := range view.Tombstones() {
		listed := age(removal{revision: tombstone.Revision})
		if listed < retention {
			continue
		}
		// A node that has not confirmed by then needs no tombstone to be told: its driver
		// keeps the name marked, and a new driver reads the node's lists.
		if listed < confirmLimit && !view.RemovalConfirmed(tombstone) {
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
		listed := age(removal{linkID: link.ID, revision: link.SourceRevision})
		if listed >= retention {
			command.LinkIds = append(command.LinkIds, link.ID)
		}
	}
	maps.DeleteFunc(seen, func(id removal, _ time.Time) bool { return !present[id] })
	return command
}

// expire removes the records of nodes that departed long ago, and the oldest of too many.
// Days are counted by stamped time (protocol D6). It also removes the last node of a group that has said
// goodbye, once a new node has connected (protocol D9).
func (k *Keeper) expire(ctx context.Context) {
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

// expiredNodes returns the ids of the nodes to forget. A retention of 0 is for ever, and
// a drained node is kept for its mark.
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
