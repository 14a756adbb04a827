package sidecar

import (
	"testing"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

func TestOnlyAnAcknowledgementWithoutNewsIsShortened(t *testing.T) {
	route := &controllerpb.Route{LinkId: new("link")}
	done, refused, dropped := &controllerpb.RouteAck{Route: route, Success: true}, &controllerpb.RouteAck{Route: route}, &controllerpb.RouteAck{Success: true}
	for name, c := range map[string]struct {
		answers           []*controllerpb.RouteAck
		unasked, full, ok bool
		counted, kept     int
	}{
		"all done":            {answers: []*controllerpb.RouteAck{done, done}, ok: true},
		"not asked for":       {answers: []*controllerpb.RouteAck{done, done}, unasked: true, kept: 2},
		"one refused":         {answers: []*controllerpb.RouteAck{done, refused}, kept: 2},
		"one not mentioned":   {answers: []*controllerpb.RouteAck{done}, kept: 1},
		"another one dropped": {answers: []*controllerpb.RouteAck{done, dropped}, kept: 2},
		"a full state":        {answers: []*controllerpb.RouteAck{done, refused}, full: true},

		"a counted full state":   {answers: []*controllerpb.RouteAck{done, done, dropped}, full: true, counted: 3, ok: true},
		"it has removed too few": {answers: []*controllerpb.RouteAck{done, done}, full: true, counted: 3, kept: 2},
		"it has refused a route": {answers: []*controllerpb.RouteAck{done, refused, dropped}, full: true, counted: 3, kept: 3},
	} {
		var acks ackShortener
		if !c.unasked {
			acks.expect("id", &controllerpb.ConfigurationCommand{RoutesToDelete: []*controllerpb.Route{route, route}, Reconcile: c.full}, c.counted)
		}
		ack := &controllerpb.ConfigurationCommandAck{OriginalMessageId: "id", RoutesStatus: c.answers}
		if acks.shorten(ack); len(ack.GetRoutesStatus()) != c.kept || note.Of(ack).GetShortAck() != c.ok {
			t.Errorf("%s: the replica gets %v", name, ack)
		}
	}
}

func TestOldestUnansweredCommandIsForgotten(t *testing.T) {
	var acks ackShortener
	acks.expect("oldest", nil, 0)
	for range maxShortAcks {
		acks.expect("later", nil, 0)
	}
	if _, found := acks.removePending("oldest"); found || len(acks.pending) != maxShortAcks {
		t.Errorf("the oldest is kept: %t, with %d others", found, len(acks.pending))
	}
}
