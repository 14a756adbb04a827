package reconciler

import (
	"cmp"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/telemetry/tracing"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// maxTracedRoutes is how many routes of one command are traced back to the announcement or withdrawal
// that caused them.
const maxTracedRoutes = 64

// commandSpan describes, for a trace, the part of a command that one change caused.
type commandSpan struct{ action, subject string }

// withTracing wraps done so that the answered command is added as a span to the trace of each state
// change that caused it.
func (d *driverState) withTracing(call southbound.Call, done func(southbound.Answer)) func(southbound.Answer) {
	if d.l.Tracer == nil || call.ListConnections || call.ListRoutes {
		return done
	}
	command := call.Command
	if command == nil {
		command = push.FirstRoutes(call.Encoded, maxTracedRoutes)
	}
	spans, sent := causesOfCommand(d.l.view(), d.id, command), time.Now()
	return func(answer southbound.Answer) {
		problem := firstErrorText(answer)
		for cause, s := range spans {
			d.l.Tracer.Answered(cause, s.action, d.id, s.subject, sent, problem)
		}
		done(answer)
	}
}

// causesOfCommand returns the registrations, announcements and withdrawals that a command carries out.
// A route that is set again for a new link or by a sweep is not added to the trace of its old
// announcement.
func causesOfCommand(view *fsm.View, nodeID string, command *controllerpb.ConfigurationCommand) map[tracing.Change]commandSpan {
	node, ok := view.Node(nodeID)
	if !ok {
		return nil
	}
	spans := map[tracing.Change]commandSpan{}
	add := func(index uint64, by, what, subject string) {
		cause := tracing.Change{ClusterID: view.ClusterID(), Index: index, Node: by}
		spans[cause] = cmp.Or(spans[cause], commandSpan{what, subject})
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
		for _, route := range routes[:min(len(routes), maxTracedRoutes)] {
			name, err := fsm.ParseName(route.GetName())
			link, ok := view.Link(route.GetLinkId())
			if err != nil || !ok {
				continue
			}
			if revision, requestedAt, by := lastChangeOfName(view, name); revision > max(node.Acked, link.RevisionAt(nodeID)) {
				add(requestedAt, by, what, name.String())
			}
		}
	}
	return spans
}

// lastChangeOfName returns the revision of a name's last change, the log index at which a node requested it,
// and that node's id. The two indexes differ for a withdrawal that first had to be verified against the
// node's route list.
func lastChangeOfName(view *fsm.View, name fsm.Name) (revision, requestedAt uint64, by string) {
	if record, ok := view.NameRecord(name); ok {
		if newest := record.Announcers[len(record.Announcers)-1]; newest.First.Index == record.Revision {
			return record.Revision, record.Revision, newest.NodeID
		}
	}
	if last, ok := view.LastTombstone(name); ok {
		return last.Revision, cmp.Or(last.Announcer.UnverifiedAt, last.Revision), last.Announcer.NodeID
	}
	return 0, 0, ""
}

func firstErrorText(answer southbound.Answer) string {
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
