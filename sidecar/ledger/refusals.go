package ledger

import controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"

// refusedDeletions has the routes that the node has refused to delete (protocol N6). Nearly every
// channel leaves some behind. The sidecar reports them to a new leader, which could identify them
// neither from the replicated state nor from the node's route list.
type refusedDeletions struct {
	routes map[route]struct{}
	bytes  int
}

func (r route) size() int { return len(r.name) + len(r.linkID) }

// recordAck records the deletions that a command's acknowledgement refuses, up to maxRecallBytes. If
// some do not fit, a new leader finds that the checksum of the routes differs, and reads the node's
// route list.
func (f *refusedDeletions) recordAck(c *commandSummary, ack *controllerpb.ConfigurationCommandAck) {
	for _, status := range ack.GetRoutesStatus() {
		refused := !status.GetSuccess() && len(c.routesToSet) == 0
		if !refused && len(f.routes) == 0 {
			continue
		}
		name, ok := encodeName(status.GetRoute().GetName())
		r := route{name, status.GetRoute().GetLinkId()}
		if f.forget(r); ok && refused && f.bytes+r.size() <= maxRecallBytes {
			f.routes[r] = struct{}{}
			f.bytes += r.size()
		}
	}
}

// retainInstalled drops the routes that are not in table, since they have ended with their connection.
func (f *refusedDeletions) retainInstalled(table *routeTable) {
	for r := range f.routes {
		if !table.contains(r) {
			f.forget(r)
		}
	}
}

func (f *refusedDeletions) forget(r route) {
	if _, ok := f.routes[r]; ok {
		delete(f.routes, r)
		f.bytes -= r.size()
	}
}
