package sidecar

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// uplink forwards the node's messages to a replica.
//
// A node announces all its names again when it registers, but it does not notice when the sidecar
// registers it again. So unless the ledger can determine what the replica lacks, the uplink requests
// the node's route list, and announces the names on the node's behalf. The node answers in order, so
// the names reach the replica before any answer does, as a node's own announcements would (protocol
// N7).
type uplink struct {
	mu     sync.Mutex
	stream controllerpb.ControllerService_OpenControlChannelClient
	// ownListRequestID is the message id of the sidecar's own request for the node's route list. The
	// sidecar announces the node's names again from the answer.
	ownListRequestID string
	namesToAnnounce  []*controllerpb.Route
	listSummer       routeListSummer
	acks             ackShortener
	// notices.mu is locked before mu.
	notices noticeState
	// usesSequenceNumbers is true if the replica acknowledges announcements and withdrawals by sequence
	// number. resumedFromLedger is true if only those that the cluster missed were resent, not all of
	// the node's names (protocol H11).
	usesSequenceNumbers, resumedFromLedger bool
	// onAnnounce is called before each announcement or withdrawal is sent.
	onAnnounce func()
	// sendingStopRequest is true while a StopRequest is being sent.
	sendingStopRequest atomic.Bool
}

// send sends a message to the replica, after shortening route lists and acknowledgements. It blocks
// while the replica does not read, until the stream ends.
func (u *uplink) send(m *message) {
	if chunk := m.GetRouteListResponse(); chunk != nil && !u.listSummer.shorten(chunk) {
		return
	}
	if ack := m.GetConfigCommandAck(); ack != nil {
		u.acks.shorten(ack)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if list := m.GetRouteListResponse(); list.GetOriginalMessageId() == u.ownListRequestID {
		for _, entry := range list.GetEntries() {
			if slices.ContainsFunc(entry.GetConnections(), isApplication) {
				u.namesToAnnounce = append(u.namesToAnnounce, &controllerpb.Route{Name: entry.GetName()})
			}
		}
		if !list.GetDone() || len(u.namesToAnnounce) == 0 {
			return
		}
		announce := &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: &controllerpb.ConfigurationCommand{RoutesToSet: u.namesToAnnounce}}
		m, u.namesToAnnounce = &message{MessageId: uuid.NewString(), Payload: announce}, nil
	}
	if m.GetConfigCommand() != nil {
		u.onAnnounce()
	}
	_ = u.stream.Send(m) // If Send fails, attachAttempt.run gets the error from Recv.
}

func (u *uplink) close() {
	u.mu.Lock()
	defer u.mu.Unlock()
	_ = u.stream.CloseSend()
}

func isApplication(connection *controllerpb.ConnectionEntry) bool {
	kind := connection.GetConnectionType()
	return kind == controllerpb.ConnectionType_CONNECTION_TYPE_LOCAL || kind == controllerpb.ConnectionType_CONNECTION_TYPE_EDGE
}
