package sidecar

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// uplink passes the node's messages to a replica.
//
// A node repeats all its names when it registers, but this node knows of no new registration. So unless
// the ledger can tell what the replica lacks, the uplink asks for the node's route list, and repeats the
// names in its place. The node answers in order, so they reach the replica before any answer does, as a
// node's own would (protocol N7).
type uplink struct {
	mu     sync.Mutex
	stream controllerpb.ControllerService_OpenControlChannelClient
	listID string
	names  []*controllerpb.Route
	summed summedLists
	acks   shortAcks
	// The lock of notices is taken before mu.
	notices notices
	// numbers says that the replica confirms notices, and resumed that it has needed no repetition (protocol H11).
	numbers, resumed bool
	// announced is told of each announcement before it is sent.
	announced func()
	// askingToStop says that a StopRequest is being sent.
	askingToStop atomic.Bool
}

// pass blocks while the replica does not read, until the stream ends.
func (u *uplink) pass(m *message) {
	if chunk := m.GetRouteListResponse(); chunk != nil && !u.summed.shorten(chunk) {
		return
	}
	if ack := m.GetConfigCommandAck(); ack != nil {
		u.acks.shorten(ack)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if list := m.GetRouteListResponse(); list.GetOriginalMessageId() == u.listID {
		for _, entry := range list.GetEntries() {
			if slices.ContainsFunc(entry.GetConnections(), isApplication) {
				u.names = append(u.names, &controllerpb.Route{Name: entry.GetName()})
			}
		}
		if !list.GetDone() || len(u.names) == 0 {
			return
		}
		announce := &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: &controllerpb.ConfigurationCommand{RoutesToSet: u.names}}
		m, u.names = &message{MessageId: uuid.NewString(), Payload: announce}, nil
	}
	if m.GetConfigCommand() != nil {
		u.announced()
	}
	_ = u.stream.Send(m) // The attempt's reader learns why the stream has ended.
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
