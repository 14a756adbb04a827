package reconciler

import (
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// maxFullState is the largest full state that is sent; nodes take 4 MiB in one
// message. The routes beyond it are cut by the push and set again by the
// increments that follow (protocol C5).
const maxFullState = 3_500_000

// sendFullState pushes everything the node should hold in one command: the only
// form in which the node dials with its own credentials (protocol C5).
func (d *driver) sendFullState(view *fsm.View, node *fsm.Node, dial []*fsm.Link) {
	if d.mirror.assumed { // it would repeat routes that the mirror does not know
		d.needLists()
		d.l.links.Add(d.id)
		return
	}
	command := d.fullState(view, node, dial)
	d.call(southbound.Call{Command: command}, func(answer southbound.Answer) {
		// What the node kept of its links and routes its lists tell.
		d.needLists()
		d.linksReconciled(d.linksDialled(dial, connectionAcks(answer.Ack)), nil)
	})
}

// fullState names links that are only kept without a configuration, so that a
// dead one is refused at once instead of dialled (protocol C6).
func (d *driver) fullState(view *fsm.View, node *fsm.Node, dial []*fsm.Link) *controllerpb.ConfigurationCommand {
	command := &controllerpb.ConfigurationCommand{Reconcile: true}
	named := map[string]bool{}
	for _, link := range dial {
		named[link.ID] = true
		config := push.ServerConfig(link, view.Fleet().GetEnforcedConnection())
		command.ConnectionsToCreate = append(command.ConnectionsToCreate, push.Connection(link, config))
	}
	var kept []*controllerpb.Connection
	for id, held := range d.mirror.links {
		if !held.outgoing || named[id] {
			continue
		}
		link, ok := view.Link(id)
		wanted := ok && link.Live() && link.SourceNode == node.ID
		foreign := !view.OwnLinkID(id) && !d.l.OrphanDetection
		if wanted || foreign {
			kept = append(kept, &controllerpb.Connection{LinkId: id, ConfigData: push.KeepConfig})
		}
	}
	command.ConnectionsToCreate = append(kept, command.ConnectionsToCreate...)
	forwarding := view.ForwardingLinks(node.ID)
	size, left := proto.Size(command), 0
	for record := range view.Names() {
		for _, link := range forwarding.Links(record) {
			if link.Status != fsm.LinkApplied || !d.mirror.repeat(link.ID, record.Key) {
				continue
			}
			if size += push.RouteSize(record.Key, link.ID); size > maxFullState {
				left++
				continue
			}
			command.RoutesToSet = append(command.RoutesToSet, push.Route(record.Name, link.ID))
		}
	}
	if left > 0 {
		d.logger.Warn("full state is too large: some routes are missing until increments set them", "routes", left)
	}
	return command
}
