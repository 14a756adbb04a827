package simulator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// registrationTimeout bounds the wait for a RegisterNodeResponse, in a node that does not retry.
const registrationTimeout = 10 * time.Second

// controlClient connects a node's controller to one control plane. It runs one stream at a time, and
// opens the next when that ends.
type controlClient struct {
	controller *controller
	server     Server

	connected   chan struct{} // closed when the first stream is open
	failedStart chan struct{} // closed if the first stream fails to open
	done        chan struct{} // closed when run has returned
	// deregistered is closed when a successful DeregisterNodeResponse arrives.
	deregistered                    chan struct{}
	connectedOnce, deregisteredOnce sync.Once

	// The controller's mu guards the following.
	phase     Phase
	gaveUpErr error
	stream    *controlStream // nil: no stream
	// takesNotices is true while the stream may carry claims, announcements and withdrawals.
	takesNotices bool
}

func newControlClient(c *controller, server Server) *controlClient {
	return &controlClient{
		controller:   c,
		server:       server,
		connected:    make(chan struct{}),
		failedStart:  make(chan struct{}),
		done:         make(chan struct{}),
		deregistered: make(chan struct{}),
		phase:        Connecting,
	}
}

// run connects, registers and executes commands until the process ends or the node gives up on this
// control plane.
func (ch *controlClient) run() {
	defer close(ch.done)
	defer ch.closeStream()
	if ch.controller.retries() {
		ch.runRetrying()
		return
	}
	for first := true; ; first = false { // Such a node reconnects at once, without any backoff.
		err := ch.runStream(first)
		if ch.isEnding() {
			return
		}
		if err != nil {
			ch.giveUp(err)
			return
		}
	}
}

// isEnding reports whether the node's process ends or deregisters. The node then does not reconnect.
func (ch *controlClient) isEnding() bool {
	return ch.controller.ctx.Err() != nil || ch.controller.stopping.Load() || ch.controller.isDeregistering()
}

// giveUp ends all attempts to reach this control plane, and blocks until the node's process ends.
func (ch *controlClient) giveUp(err error) {
	ch.setPhase(Lost, err)
	ch.controller.node.logger.Warn("gave up on the control plane", "error", err)
	if errors.Is(err, ErrStart) {
		close(ch.failedStart)
	}
	ch.idleAfterGivingUp(errors.Is(err, ErrPanicked))
}

// runStream runs one stream of a node that does not retry, from the dial to its end. It returns nil if the
// stream ended after the registration, and otherwise the error on which the node gives up.
func (ch *controlClient) runStream(first bool) error {
	ch.setPhase(Connecting, nil)
	ch.controller.dropOutgoingLinks()
	kind := ErrReconnect
	if first {
		kind = ErrStart
	}
	s, err := ch.connect()
	if err != nil {
		return fmt.Errorf("%w: %w", kind, err)
	}
	ch.connectedOnce.Do(func() { close(ch.connected) })
	ch.setPhase(Joining, nil)
	response, err := ch.register(s, registrationTimeout)
	if err != nil {
		return err
	}
	return ch.runSession(s, response)
}

// runSession serves a stream on which the node has registered, until that stream ends.
func (ch *controlClient) runSession(s *controlStream, response *controllerpb.RegisterNodeResponse) error {
	ch.controller.node.logger.Debug("registered")
	ch.setPhase(Registered, nil)
	if err := ch.controller.applyRegistrationState(s, response); err != nil {
		return err
	}
	if ch.controller.retries() {
		ch.releaseNotices(s)
	}
	ch.controller.announceAllNames(s)
	if err := ch.serve(s); err != nil {
		return err
	}
	ch.closeStream()
	return nil
}

// register sends the registration, and waits for the response. Any other message that arrives first is
// skipped, without an acknowledgement.
func (ch *controlClient) register(s *controlStream, within time.Duration) (*controllerpb.RegisterNodeResponse, error) {
	ch.useStream(s, ch.controller.registrationRequest())
	timeout := time.NewTimer(within)
	defer timeout.Stop()
	for {
		select {
		case got := <-s.incoming:
			if got.err != nil {
				return nil, fmt.Errorf("%w: stream error waiting for registration response: %w", ErrHandshake, got.err)
			}
			response := got.message.GetRegisterNodeResponse()
			if response == nil {
				continue
			}
			if !response.GetSuccess() {
				return nil, ErrRejected
			}
			return response, nil
		case <-timeout.C:
			return nil, fmt.Errorf("%w: timed out", ErrHandshake)
		case <-ch.controller.ctx.Done():
			return nil, ch.controller.ctx.Err()
		}
	}
}

// serve handles the control plane's messages, one at a time, until the stream ends. While it handles a
// message it neither reads nor notices the end of the stream.
func (ch *controlClient) serve(s *controlStream) error {
	stall, ctx := &ch.controller.node.commandGate, ch.controller.ctx
	for {
		if stall.waitOpen(ctx) != nil {
			return nil
		}
		select {
		case got := <-s.incoming:
			if got.err != nil {
				ch.controller.node.logger.Debug("control stream ended", "error", got.err)
				return nil
			}
			if stall.waitOpen(ctx) != nil {
				return nil
			}
			if err := ch.handle(s, got.message); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (ch *controlClient) handle(s *controlStream, message *controllerpb.ControlMessage) error {
	switch payload := message.GetPayload().(type) {
	case *controllerpb.ControlMessage_ConfigCommand:
		return ch.controller.executeCommand(s, message.GetMessageId(), payload.ConfigCommand)
	case *controllerpb.ControlMessage_ConnectionListRequest:
		ch.controller.listConnections(s, message.GetMessageId())
	case *controllerpb.ControlMessage_RouteListRequest:
		ch.controller.listRoutes(s, message.GetMessageId())
	case *controllerpb.ControlMessage_DeregisterNodeResponse:
		if payload.DeregisterNodeResponse.GetSuccess() && ch.controller.isDeregistering() {
			ch.deregisteredOnce.Do(func() { close(ch.deregistered) })
		}
	}
	return nil // a node ignores all other messages
}

// idleAfterGivingUp blocks until the node's process ends, after the node has given up on this control
// plane. An open stream stays open and still carries announcements, but no request is answered. After a
// simulated panic the node does not even notice the stream's end.
func (ch *controlClient) idleAfterGivingUp(panicked bool) {
	s := ch.currentStream()
	for s != nil && !panicked {
		select {
		case got := <-s.incoming:
			if got.err != nil {
				ch.closeStream()
				s = nil
			}
		case <-ch.controller.ctx.Done():
			return
		}
	}
	<-ch.controller.ctx.Done()
}

func (ch *controlClient) setPhase(phase Phase, failure error) {
	ch.controller.mu.Lock()
	defer ch.controller.mu.Unlock()
	ch.phase, ch.gaveUpErr = phase, failure
	close(ch.controller.phaseChanged)
	ch.controller.phaseChanged = make(chan struct{})
}

// sendDeregistration sends a DeregisterNodeRequest. It returns ErrStreamEnded unless the node is
// registered with this control plane.
func (ch *controlClient) sendDeregistration() error {
	ch.controller.mu.Lock()
	s, phase := ch.stream, ch.phase
	ch.controller.mu.Unlock()
	if s == nil || phase != Registered {
		return ErrStreamEnded
	}
	s.send(&controllerpb.ControlMessage{
		MessageId: uuid.NewString(),
		Payload: &controllerpb.ControlMessage_DeregisterNodeRequest{DeregisterNodeRequest: &controllerpb.DeregisterNodeRequest{
			Node: &controllerpb.Node{Id: ch.controller.node.options.ID},
		}},
	})
	return nil
}

// awaitDeregistration waits for the response to a deregistration.
func (ch *controlClient) awaitDeregistration(ctx context.Context) error {
	select {
	case <-ch.deregistered:
		return nil
	case <-ch.done:
		select {
		case <-ch.deregistered: // the response was the stream's last message
			return nil
		default:
			return ErrStreamEnded
		}
	case <-ctx.Done():
		return ctx.Err()
	}
}
