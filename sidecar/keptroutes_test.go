package sidecar

import (
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

func TestOnlyARefusableDeletionIsKeptFromTheNode(t *testing.T) {
	deletion := func(text string, mayKeep bool) *controllerpb.Route {
		route := &controllerpb.Route{Name: fsm.Name{C0: "org", C1: "ns", C2: text}.Wire()}
		if mayKeep {
			note.Attach(route, &slimcppb.SidecarNote{MayKeepRoute: true})
		}
		return route
	}
	moved, silent, caller := deletion("caller", false), deletion("silent", true), deletion("caller", true)
	command := &controllerpb.ConfigurationCommand{RoutesToDelete: []*controllerpb.Route{moved, caller, silent}}
	var kept refusedDeletions
	kept.stripFromCommand(&message{MessageId: "7", Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command}},
		func(name *dataplanepb.Name) bool { return name.GetStrName().GetStrComponent_2() == "caller" })
	if left := command.GetRoutesToDelete(); len(left) != 2 || left[0] != moved || left[1] != silent || note.Of(silent) != nil {
		t.Errorf("the node gets %v", left)
	}

	other, own := &controllerpb.ConfigurationCommandAck{OriginalMessageId: "6"}, &controllerpb.ConfigurationCommandAck{OriginalMessageId: "7"}
	kept.addToAck(other)
	kept.addToAck(own)
	if len(other.GetRoutesStatus()) > 0 {
		t.Errorf("another command's answer is %v", other)
	}
	if got := own.GetRoutesStatus(); len(got) != 1 || got[0].GetRoute() != caller || got[0].GetSuccess() || got[0].GetErrorMsg() != note.RouteKept {
		t.Errorf("the answer is %v", own)
	}
}
