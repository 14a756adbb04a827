package ledger

import controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"

// refusals are the routes that the node has refused to delete (protocol N6). Nearly every channel leaves
// some behind. Neither the state nor the node's list says which, so a new leader would not expect them.
type refusals struct {
	routes map[route]struct{}
	bytes  int
}

func (r route) size() int { return len(r.name) + len(r.linkID) }

// apply takes the acknowledgement of a command. A refusal is not kept beyond what an answer can tell. A new
// leader's sum then differs, and it reads the node's list.
func (f *refusals) apply(c *command, ack *controllerpb.ConfigurationCommandAck) {
	for _, status := range ack.GetRoutesStatus() {
		refused := !status.GetSuccess() && len(c.sets) == 0
		if !refused && len(f.routes) == 0 {
			continue
		}
		name, ok := encode(status.GetRoute().GetName())
		r := route{name, status.GetRoute().GetLinkId()}
		if f.forget(r); ok && refused && f.bytes+r.size() <= maxToldBytes {
			f.routes[r] = struct{}{}
			f.bytes += r.size()
		}
	}
}

// keepHeld forgets the routes that have gone with their connection.
func (f *refusals) keepHeld(table *routeTable) {
	for r := range f.routes {
		if !table.holds(r) {
			f.forget(r)
		}
	}
}

func (f *refusals) forget(r route) {
	if _, ok := f.routes[r]; ok {
		delete(f.routes, r)
		f.bytes -= r.size()
	}
}
