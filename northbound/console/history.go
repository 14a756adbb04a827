package console

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// The tables of this file list events and audit records, the newest first.

func timeText(at time.Time) string { return at.UTC().Format(time.DateTime) }

func (t *table) addEventRows(fleet slimcppb.FleetServiceServer) {
	request := &slimcppb.ListEventsRequest{NodeId: t.arguments.Get("node")}
	for _, key := range []string{"group", "a", "b"} {
		if group := t.arguments.Get(key); group != "" {
			request.Groups = append(request.Groups, group)
		}
	}
	if t.arguments.Has("a") {
		request.Kinds = []slimcppb.EventKind{slimcppb.EventKind_EVENT_KIND_LINK}
	}
	if name := t.arguments.Get("name"); name != "" {
		request.Name = name + "/"
	}
	response, err := fleet.ListEvents(t.ctx, request)
	if t.err = err; err != nil {
		return
	}
	t.keepsInsertionOrder, t.More = true, response.GetTotal() > uint64(len(response.GetEvents()))
	if since := response.GetKeptSinceUnixNanos(); since > 0 {
		t.Note = "This replica has the events since " + timeText(time.Unix(0, since)) + " UTC."
	}
	deleted := map[string]bool{}
	for _, event := range response.GetEvents() {
		deleted[event.GetId()] = deleted[event.GetId()] || event.GetState() == "DELETED"
	}
	for _, event := range slices.Backward(response.GetEvents()) {
		if deleted[event.GetId()] && event.GetState() == "REMOVED" {
			continue // after DELETED, REMOVED only means that the link was purged from the state; its groups may have a new link
		}
		kind, subject, groups := strings.ToLower(strings.TrimPrefix(event.GetKind().String(), "EVENT_KIND_")), event.GetId(), event.GetGroups()
		var finish func(row)
		if _, ok := t.view.Replica(subject); ok && event.GetKind() == slimcppb.EventKind_EVENT_KIND_CLUSTER {
			kind, subject = "replica", fsm.ReplicaName(subject)
		} else if event.GetKind() == slimcppb.EventKind_EVENT_KIND_LINK && len(groups) >= 2 {
			pair := slices.SortedFunc(slices.Values(groups[:2]), naturalCompare)
			subject, finish = pair[0]+" – "+pair[1], func(r row) { r["a"], r["b"] = pair[0], pair[1] }
		}
		if !t.addRow(good, finish, "time", timeText(time.Unix(0, event.GetTimeUnixNanos())), "kind", kind, "subject", subject,
			"state", event.GetState(), "detail", event.GetDetail(), "id", event.GetId()) {
			break
		}
	}
}

func (t *table) addAuditRows() {
	t.keepsInsertionOrder = true
	for change := range t.view.NewestChanges() {
		state := "DONE"
		if change.ErrorName != "" {
			state = "REFUSED"
		}
		if !t.addRow(good, nil, "time", timeText(change.At), "who", cmp.Or(change.Identity, "anonymous"), "proof", change.Proof, "address", change.Address,
			"action", change.Action, "detail", change.Subject, "state", state, "error", change.ErrorName, "request", change.RequestID) {
			return
		}
	}
}
