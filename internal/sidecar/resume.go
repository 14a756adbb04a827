package sidecar

import (
	"github.com/google/uuid"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file brings a replica up to date with the node's names (protocol H11). If the ledger can tell
// what the cluster has missed, only that is sent. Otherwise the uplink repeats all names from the node's list.

// beginPassing has the node's messages go to the replica, which has just answered the registration.
func (a *attempt) beginPassing() error {
	a.noticeOrder.Lock()
	defer a.noticeOrder.Unlock()
	missed, resumed := a.ledger.Resume(a.knownNames)
	a.up.numbers, a.up.resumed = a.knownNames != nil, resumed
	if !resumed {
		// The uplink needs only the names of applications, and a digest keeps the rest from being decoded.
		a.up.summed.expect(a.up.listID, &slimcppb.SumRoutes{Digest: &slimcppb.DigestRequest{}})
		a.uplink.Store(a.up)
		list := &controllerpb.ControlMessage_RouteListRequest{RouteListRequest: &controllerpb.RouteListRequest{}}
		return a.send(&message{MessageId: a.up.listID, Payload: list})
	}
	a.uplink.Store(a.up)
	for _, notice := range missed {
		again := &controllerpb.ConfigurationCommand{RoutesToSet: notice.Announced, RoutesToDelete: notice.Withdrawn}
		a.up.passNotice(noticeMessage(again), notice.Number)
	}
	return nil
}

// takeNotice passes a notice of the node on. While no replica takes it, only the ledger does.
func (n *node) takeNotice(m *message) {
	if lost := n.ledger.CountForeign(m.GetConfigCommand().GetRoutesToDelete()); lost > 0 {
		n.forgetting.begin(lost)
		defer n.forgetting.end()
	}
	n.sidecar.noteRoutes(m)
	n.noticeOrder.Lock()
	defer n.noticeOrder.Unlock()
	repeatsLoss := n.ledger.OnlyRepeatsLoss(m.GetConfigCommand())
	number := n.ledger.Noticed(m.GetConfigCommand())
	switch up := n.uplink.Load(); {
	case up == nil:
	case repeatsLoss:
		up.withhold(m, number)
	default:
		up.passNotice(m, number)
	}
}

// passAnswer passes on any other message of the node.
func (n *node) passAnswer(up *uplink, m *message) {
	list := m.GetRouteListResponse()
	repeats := list.GetDone() && list.GetOriginalMessageId() == up.listID
	up.pass(m)
	if !repeats || !up.numbers {
		return
	}
	n.noticeOrder.Lock()
	defer n.noticeOrder.Unlock()
	if n.uplink.Load() == up { // Otherwise the next stream has begun a repetition of its own.
		up.passNotice(noticeMessage(&controllerpb.ConfigurationCommand{}), n.ledger.Repeated())
	}
}

func noticeMessage(command *controllerpb.ConfigurationCommand) *message {
	return &message{MessageId: uuid.NewString(), Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command}}
}
