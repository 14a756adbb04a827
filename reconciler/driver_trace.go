package reconciler

import (
	"cmp"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/tracing"
)

// maxTraced bounds the routes of one command whose causes are looked up.
const maxTraced = 64

// span is the part of a command that one change caused.
type span struct{ what, subject string }

// traced returns a callback that adds a command to the traces of its causes, and calls done.
func (d *target) traced(call southbound.Call, done func(southbound.Answer)) func(southbound.Answer) {
	if d.l.Tracer == nil || call.ListConnections || call.ListRoutes {
		return done
	}
	command := call.Command
	if command == nil {
		command = push.FirstRoutes(call.Encoded, maxTraced)
	}
	spans, sent := causes(d.l.view(), d.id, command), time.Now()
	return func(answer southbound.Answer) {
		problem := firstProblem(answer)
		for cause, s := range spans {
			d.l.Tracer.Answered(cause, s.what, d.id, s.subject, sent, problem)
		}
		done(answer)
	}
}

// causes returns the changes of nodes that a command carries out. What a new link or a sweep
// sets again is not added to the trace of an old announcement.
func causes(view *fsm.View, nodeID string, command *controllerpb.ConfigurationCommand) map[tracing.Change]span {
	node, ok := view.Node(nodeID)
	if !ok {
		return nil
	}
	spans := map[tracing.Change]span{}
	add := func(index uint64, by, what, subject string) {
		cause := tracing.Change{ClusterID: view.ClusterID(), Index: index, Node: by}
		spans[cause] = cmp.Or(spans[cause], span{what, subject})
	}
	for _, connection := range command.GetConnectionsToCreate() {
		if link, ok := view.Link(connection.GetLinkId()); ok && link.Status == fsm.LinkPending {
			for _, id := range []string{link.SourceNode, link.EndpointNode} {
				if session, _ := commandSession(view, id); session.Epoch == link.SourceRevision {
					add(link.SourceRevision, id, "dial link", link.ID)
				}
			}
		}
	}
	for what, routes := range map[string][]*controllerpb.Route{"set routes": command.GetRoutesToSet(), "delete routes": command.GetRoutesToDelete()} {
		for _, route := range routes[:min(len(routes), maxTraced)] {
			name, err := fsm.ParseName(route.GetName())
			link, ok := view.Link(route.GetLinkId())
			if err != nil || !ok {
				continue
			}
			if revision, said, by := lastChange(view, name); revision > max(node.Acked, link.RevisionAt(nodeID)) {
				add(said, by, what, name.String())
			}
		}
	}
	return spans
}

// lastChange returns the revision of a name, and at which index which node asked for it. The
// two differ for a withdrawal that waited for an audit.
func lastChange(view *fsm.View, name fsm.Name) (revision, said uint64, by string) {
	if record, ok := view.NameRecord(name); ok {
		if newest := record.Announcers[len(record.Announcers)-1]; newest.First.Index == record.Revision {
			return record.Revision, record.Revision, newest.NodeID
		}
	}
	if last, ok := view.LastTombstone(name); ok {
		return last.Revision, cmp.Or(last.Announcer.DoubtedAt, last.Revision), last.Announcer.NodeID
	}
	return 0, 0, ""
}

func firstProblem(answer southbound.Answer) string {
	if answer.Err != nil {
		return answer.Err.Error()
	}
	for _, ack := range answer.Ack.GetConnectionsStatus() {
		if !ack.GetSuccess() {
			return "refused: " + ack.GetErrorMsg()
		}
	}
	for _, ack := range answer.Ack.GetRoutesStatus() {
		if !ack.GetSuccess() {
			return "refused: " + ack.GetErrorMsg()
		}
	}
	return ""
}
