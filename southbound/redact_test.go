package southbound_test

import (
	"fmt"
	"strings"
	"testing"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

func TestLoginsInEndpointsReachNeitherStateNorLog(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.join("a", "node")
		r.join("b", "node", external("https://site:hunter2@b.example:1"),
			&controllerpb.ConnectionDetails{Endpoint: "ws://b:2/?token=hunter2"},
			&controllerpb.ConnectionDetails{Endpoint: "site:hunter2@b:3", AuthMethod: 99})
		r.join("c", "node", external("site:hunter2/x@c.example:1"))
		view := r.replica.store.View()
		if link, linked := view.LinkBetween("a", "b"); !linked || link.Endpoint != "https://b.example:1" {
			t.Errorf("the link to an endpoint with a login is %+v", link)
		}
		if link, linked := view.LinkBetween("a", "c"); linked {
			t.Errorf("an endpoint that cannot be read has the link %+v", link)
		}
		for node := range view.Nodes() {
			if text := fmt.Sprintf("%+v", node); strings.Contains(text, "hunter2") {
				t.Errorf("the state has %s", text)
			}
		}
		if lines := r.logs.lines("hunter2"); len(lines) > 0 {
			t.Errorf("the log has %q", lines)
		}
	})
}

func TestRefusalsOfANodeLackItsCredentials(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		const said, want = `cannot dial http://site:hunter2@hub:1 with {"password":"hunter2"}`, "cannot dial http://hub:1 with (redacted)"
		n := r.join("a", "n")
		answered := r.call(call("a/n", r.session("a/n"), &controllerpb.ConfigurationCommand{}))
		n.send(&controllerpb.ControlMessage{Payload: &controllerpb.ControlMessage_ConfigCommandAck{
			ConfigCommandAck: &controllerpb.ConfigurationCommandAck{
				OriginalMessageId: n.next().GetMessageId(),
				ConnectionsStatus: []*controllerpb.ConnectionAck{{ErrorMsg: said}},
				RoutesStatus:      []*controllerpb.RouteAck{{ErrorMsg: said}},
			},
		}})
		ack := (<-answered).Ack
		if ack.GetConnectionsStatus()[0].GetErrorMsg() != want || ack.GetRoutesStatus()[0].GetErrorMsg() != want {
			t.Errorf("the reconciler gets %v", ack)
		}
	})
}

// The reconciler compares a link's settings with those that it wants, so only callers get them masked.
func TestReconcilerGetsListsUnmasked(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		const config = `{"auth":{"password":"hunter2"}}`
		n := r.join("a", "n")
		answered := r.call(southbound.Call{NodeID: "a/n", Session: r.session("a/n"), Term: 1, ListConnections: true})
		n.send(connectionList(n.next().GetMessageId(), true, &controllerpb.ConnectionEntry{ConfigData: config}))
		if listed := (<-answered).Connections; len(listed) != 1 || listed[0].GetConfigData() != config {
			t.Errorf("the reconciler gets %v", listed)
		}
	})
}
