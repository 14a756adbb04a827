package sidecar

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/internal/sidecar/ledger"
	"github.com/slim-cp/slim-cp/internal/sidecar/ping"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// registrationTimeout is long, since a node may fetch its credentials first (protocol A6).
	registrationTimeout = time.Minute
	// queuedMessages bounds what waits for a node that does not read. A first command has 32 parts.
	queuedMessages = 128
)

var errNodeDeaf = errors.New("the node does not read its stream")

type (
	message    = controllerpb.ControlMessage
	nodeStream = grpc.BidiStreamingServer[message, message]
)

// node is one stream of the node, from its registration to its end.
type node struct {
	sidecar *Sidecar
	log     hclog.Logger
	ctx     context.Context // It ends with the stream, and its cause says why.
	end     context.CancelCauseFunc
	request *controllerpb.RegisterNodeRequest
	queue   chan *message
	unread  chan struct{} // It is closed when all that the node said has been passed on.
	hold    hold
	pings   ping.Apps
	// uplink is where the node's messages go. While it is nil only the ledger gets them.
	uplink atomic.Pointer[uplink]
	ledger *ledger.Ledger
	// forgetting holds commands back while the node withdraws the names of a lost link.
	forgetting forgetting
	kept       keptRoutes
	// noticeOrder is held while notices are passed on, so that a new one does not overtake those that are sent again.
	noticeOrder sync.Mutex
	// question is nil unless the sidecar waits for an answer of the node.
	question atomic.Pointer[question]
	// served says that some cluster has had the node since it connected. Only stayAttached uses it.
	served bool
	// stepsAside is from the latest terms, and stopAnswer is the latest answer to a StopRequest.
	stepsAside atomic.Bool
	stopAnswer atomic.Pointer[slimcppb.StopAnswer]
	// endExpectedUntil is nil unless ExpectEnd was called.
	endExpectedUntil atomic.Pointer[time.Time]
}

// greet answers the node's registration at once: a node that waits for 10 s gives up for good
// (protocol A1).
func greet(stream nodeStream, s *Sidecar) (*node, error) {
	n := &node{sidecar: s, ledger: ledger.New(), queue: make(chan *message, queuedMessages), unread: make(chan struct{})}
	n.pings.Open = s.options.OpenPing
	n.ctx, n.end = context.WithCancelCause(context.WithoutCancel(stream.Context()))
	registered := make(chan *message, 1)
	go n.read(stream, registered)
	go n.write(stream)
	_ = n.send(&message{Payload: &controllerpb.ControlMessage_Ack{Ack: &controllerpb.Ack{Success: true}}}) // It carries the headers.
	select {
	case first := <-registered:
		n.request = first.GetRegisterNodeRequest()
		n.log = s.options.Logger.With("node", fmt.Sprintf("%.253s/%.253s", n.request.GetDomainName(), n.request.GetNodeId()))
		n.hold = hold{log: n.log, withdraw: n.withdrawMoved, release: n.release, aloneSince: time.Now()}
		return n, n.send(&message{Payload: &controllerpb.ControlMessage_RegisterNodeResponse{
			RegisterNodeResponse: &controllerpb.RegisterNodeResponse{OriginalMessageId: first.GetMessageId(), Success: true},
		}})
	case <-time.After(registrationTimeout):
		n.end(errors.New("the node has not registered"))
	case <-n.ctx.Done():
	}
	return nil, context.Cause(n.ctx)
}

// read passes the node's messages on. The stream's end ends the node at once, even while the
// reader waits for a replica that has died.
func (n *node) read(stream nodeStream, registered chan<- *message) {
	defer close(n.unread)
	context.AfterFunc(stream.Context(), func() { n.end(errors.New("the connection to the node has ended")) })
	for {
		m := &message{}
		err := stream.RecvMsg(incoming{m, n})
		if err != nil {
			n.end(err)
			return
		}
		n.ledger.Answered(m)
		n.kept.addTo(m.GetConfigCommandAck())
		if dials := n.sidecar.options.Dials; dials != nil && m.GetConfigCommandAck() != nil {
			dials.Answered(m.GetConfigCommandAck())
		}
		switch up := n.uplink.Load(); {
		case registered != nil && m.GetRegisterNodeRequest() != nil:
			registered <- m
			registered = nil
		case n.question.Load().take(m):
		case m.GetConfigCommand() != nil:
			n.takeNotice(m)
		case up != nil:
			n.passAnswer(up, m)
		case m.GetDeregisterNodeRequest() != nil:
			_ = n.send(&message{Payload: &controllerpb.ControlMessage_DeregisterNodeResponse{
				DeregisterNodeResponse: &controllerpb.DeregisterNodeResponse{OriginalMessageId: m.GetMessageId(), Success: true},
			}})
		}
	}
}

func (n *node) write(stream nodeStream) {
	for {
		select {
		case m := <-n.queue:
			if m.GetConfigCommand() != nil { // A deletion or a test dial must not get far ahead of the routes that follow it.
				n.forgetting.await(n.ctx)
			}
			n.kept.takeOut(m, n.sidecar.keepsRoute)
			n.sidecar.noteRoutes(m)
			n.ledger.Sending(m)
			if dials := n.sidecar.options.Dials; dials != nil {
				dials.Sending(m.GetConfigCommand())
			}
			if err := stream.Send(m); err != nil {
				n.end(err)
			}
		case <-n.ctx.Done():
			return
		}
	}
}

// send never blocks. Messages reach the node in order, so the lists of a new session show the effect
// of all commands of the sessions before it.
func (n *node) send(m *message) error {
	select {
	case n.queue <- m:
		return nil
	default:
		return errNodeDeaf
	}
}

// release takes the node's routes and dialled links away, by an empty full state. The list of
// neighbours is too old by then to admit anybody.
func (n *node) release() {
	n.sidecar.releases.Add(1)
	n.sidecar.shutLinks()
	empty := &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: &controllerpb.ConfigurationCommand{Reconcile: true}}
	if err := n.send(&message{MessageId: uuid.NewString(), Payload: empty}); err != nil {
		n.end(err) // The end of its stream drops the links too.
	}
}
