package sidecar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/sidecar/links"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

const (
	// answerTimeout bounds an attempt until the registration is answered.
	answerTimeout = 15 * time.Second
	// idleTimeout ends a stream that a proxy keeps open for a dead replica. A replica says something
	// every 25 s (protocol X8).
	idleTimeout = time.Minute
	// partingTimeout bounds the telling that the node is gone.
	partingTimeout = time.Second
	// refusalPause spares the cluster: each refusal costs it a read at the leader and a log line.
	refusalPause = 3 * time.Second
	// goodbyePause lets a node stop that has deregistered. One that lives on is registered again.
	goodbyePause = time.Minute
	// repeatAfter is how often the log repeats why the sidecar is not attached.
	repeatAfter = time.Minute
)

var (
	errRefused    = errors.New("the cluster refused the registration: see the sidecar's auth, and the replica's log")
	errEvicted    = errors.New("the node is evicted")
	errGoodbye    = errors.New("the node has deregistered")
	errNoAnswer   = errors.New("the replica has not answered in time")
	errCannotHold = errors.New("the cluster cannot hold nodes before schema 6")
)

// stayAttached registers the node again and again, until its stream ends.
func (n *node) stayAttached() {
	defer n.hold.attached(0)
	var tries retry.Backoff
	var logged string
	var loggedAt time.Time
	var successor *channel
	defer func() {
		if successor != nil {
			successor.close()
		}
	}()
	for n.ctx.Err() == nil {
		begun, a := time.Now(), &attempt{node: n, channel: successor, stamps: make(chan uint32, 1)}
		err := a.run()
		successor = a.successor
		if a.attached && !a.holds && !errors.Is(err, errGoodbye) {
			n.end(errCannotHold) // The cluster believes that the node has dropped its links.
		}
		if n.ctx.Err() != nil {
			return
		}
		n.hold.alone()
		if errors.Is(err, errNewSecret) {
			n.log.Info("registering with the new secret")
			continue
		}
		n.sidecar.failures.Add(1)
		if a.attached || time.Since(loggedAt) >= repeatAfter || err.Error() != logged && time.Since(loggedAt) >= refusalPause {
			logged, loggedAt = err.Error(), time.Now()
			n.log.Warn("not attached to the cluster, trying again", "reason", withHint(err))
		}
		switch {
		case errors.Is(err, errEvicted):
			n.hold.end("it is evicted: stop it, or let it in again")
			n.sidecar.disconnectLinks("this node is evicted")
			fallthrough
		case errors.Is(err, errRefused):
			sleep.For(n.ctx, refusalPause)
		case errors.Is(err, errGoodbye):
			sleep.For(n.ctx, goodbyePause)
		case a.attached && time.Since(begun) > time.Second:
			tries = retry.Backoff{}
			continue
		}
		tries.Wait(n.ctx)
	}
}

// withHint adds what to do to the errors by which gRPC and TLS report a wrong setting.
func withHint(err error) string {
	for _, known := range [][2]string{
		{"unknown authority", "controller.tls.ca_source lacks the replicas' CA: see slim-cp troubleshoot a-ca-is-wrong"},
		{"server preface", "the endpoint must be a southbound port, and one with TLS needs https://"},
		{"does not look like a TLS handshake", "a port without TLS needs http://"},
		{"tls: internal error", "the endpoint must be a southbound port"},
	} {
		if strings.Contains(err.Error(), known[0]) {
			return err.Error() + "; " + known[1]
		}
	}
	return err.Error()
}

// attempt is one stream to a replica.
type attempt struct {
	*node
	// channel is set from the start if a probe has found the replica.
	*channel
	up *uplink
	// successor is the stream to another replica, if this one has fallen silent. Read it after run.
	successor *channel
	// stamps holds that of the beat which is to go back.
	stamps chan uint32
	// attached says that the cluster serves the node. A successful answer does not show that, since a
	// replica also gives it to nodes that have to wait (protocol A6).
	attached bool
	// knownNames is nil unless the replica has said what it has of the node's names.
	knownNames *slimcppb.KnownNames
	// holds says that the cluster has sent its terms, and takesTraffic that these allow reports of traffic.
	holds, takesTraffic bool
	// confirmsRoutes says that the terms promise answers to route queries.
	confirmsRoutes bool
	// identity is nil unless the node's links have mTLS, and listed says that a list of neighbours has come.
	identity *links.Identity
	listed   atomic.Bool
	// reported is what the sidecar has said of itself last.
	reported *slimcppb.SidecarReport
}

// run returns why the stream has ended.
func (a *attempt) run() (err error) {
	// The stream outlives the node by a moment, to tell of its end.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(a.ctx))
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	abandon := context.AfterFunc(a.ctx, func() { cancel(nil) })
	defer abandon()
	defer a.uplink.Store(nil)
	watchdog := time.AfterFunc(answerTimeout, func() { cancel(errNoAnswer) })
	defer watchdog.Stop()
	defer func() {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
	}()
	if a.channel == nil {
		if a.channel, err = a.sidecar.open(ctx, a.served); err != nil {
			return err
		}
	}
	defer a.close()
	context.AfterFunc(ctx, a.close)
	if err := a.register(ctx); err != nil {
		return err
	}
	abandon() // The cluster may hold the node from now on, also if its answer never comes.
	defer context.AfterFunc(a.ctx, func() { a.part(ctx); cancel(nil) })()
	go a.followFiles(ctx, cancel)
	watch := sync.OnceFunc(func() {
		replica := a.greeting.GetReplicaId()
		watching.Go(func() { a.leaveIfSilent(ctx, cancel, replica) })
		go a.returnBeats(ctx)
	})
	report := sync.OnceFunc(func() { go a.reportTraffic(ctx) })
	query := sync.OnceFunc(func() { watching.Go(func() { a.sendRouteQueries(ctx) }) })
	for {
		m, err := a.receive()
		if err == nil {
			err = a.take(m)
		}
		if err != nil {
			return err
		}
		if a.greeting != nil {
			watch()
		}
		if a.takesTraffic && a.sidecar.options.Traffic != nil {
			report()
		}
		if a.uplink.Load() != nil {
			watchdog.Reset(idleTimeout)
		}
		if a.confirmsRoutes {
			query()
		}
	}
}

func (a *attempt) register(ctx context.Context) (err error) {
	request := proto.CloneOf(a.request)
	if a.served {
		request.Connections = nil // That report is old.
	}
	if err := a.introduce(ctx, request); err != nil {
		return err
	}
	if request.Credentials = ""; a.sidecar.options.Token != nil {
		if request.Credentials, err = a.sidecar.options.Token(ctx, request.GetDomainName(), request.GetNodeId()); err != nil {
			return fmt.Errorf("make the token: %w", err)
		}
	}
	registration := &controllerpb.ControlMessage_RegisterNodeRequest{RegisterNodeRequest: request}
	a.up = &uplink{stream: a.stream, announced: a.watch.Announced, listID: uuid.NewString()}
	a.up.pass(&message{MessageId: uuid.NewString(), Payload: registration})
	return nil
}

// take handles a message of the replica.
func (a *attempt) take(m *message) error {
	switch said := note.OfReplica(m.GetAck()); {
	case said.GetEvicted():
		return errEvicted
	case said.GetGreeting() != nil:
		a.greeting = said.GetGreeting()
		return nil
	case said.GetBeat() != nil:
		a.takeBeat(said.GetBeat())
		return nil
	case said.GetTerms() != nil:
		a.holds, a.takesTraffic = true, said.GetTerms().GetTakesTraffic()
		a.watch.Agree(time.Duration(said.GetTerms().GetBeatMs()) * time.Millisecond)
		a.setAttached(said.GetTerms())
		return nil
	case said.GetNeighbours() != nil:
		a.takeNeighbours(said.GetNeighbours())
		return nil
	case said.GetReplicas() != nil:
		a.takeReplicas(said.GetReplicas())
		return nil
	case said.GetKnownNames() != nil:
		a.knownNames = said.GetKnownNames()
		return nil
	case said.GetNotice() != nil:
		a.ledger.Confirm(said.GetNotice().GetNumber())
		return nil
	case said.GetRouteAnswers() != nil:
		a.sidecar.takeRouteAnswers(said.GetRouteAnswers())
		return nil
	case said.GetStopAnswer() != nil:
		a.stopAnswer.Store(said.GetStopAnswer())
		return nil
	case m.GetAck() != nil:
		return nil
	case m.GetRegisterNodeResponse() != nil:
		if !m.GetRegisterNodeResponse().GetSuccess() {
			return errRefused
		}
		return a.beginPassing()
	case m.GetDeregisterNodeResponse() != nil:
		return cmp.Or(a.send(m), errGoodbye)
	case note.Of(m.GetConfigCommand()) != nil:
		go a.answerNote(m)
		return nil
	case !a.attached && a.served:
		a.end(errCannotHold) // Such a cluster would set every route a second time.
		return errCannotHold
	case !a.attached:
		a.setAttached(nil)
	}
	if asked := note.OfList(m.GetRouteListRequest()).GetSumRoutes(); asked != nil {
		a.up.summed.expect(m.GetMessageId(), asked)
		m.GetRouteListRequest().ProtoReflect().SetUnknown(nil)
	}
	if asked := note.Of(m); asked.GetShortAck() || asked.GetRouteAcks() > 0 {
		a.up.acks.expect(m.GetMessageId(), m.GetConfigCommand(), int(asked.GetRouteAcks()))
		m.ProtoReflect().SetUnknown(nil)
	}
	return a.send(m)
}

// answerNote answers a command that is meant for the sidecar.
func (a *attempt) answerNote(m *message) {
	question, answer := note.Of(m.GetConfigCommand()), &slimcppb.SidecarNote{}
	switch {
	case question.GetLinkProbe() != nil:
		answer.LinkProbeResult = a.sidecar.probeLink(a.ctx, question.GetLinkProbe())
	case question.GetRouteAnswers() != nil:
		a.sidecar.takeRouteAnswers(question.GetRouteAnswers())
	default:
		answer.PingResult = a.pings.Do(a.ctx, a.listeners(), question.GetPing())
	}
	ack := note.Attach(&controllerpb.ConfigurationCommandAck{OriginalMessageId: m.GetMessageId()}, answer)
	a.up.pass(&message{MessageId: uuid.NewString(), Payload: &controllerpb.ControlMessage_ConfigCommandAck{ConfigCommandAck: ack}})
}

func (a *attempt) setAttached(terms *slimcppb.HoldTerms) {
	limit := time.Duration(terms.GetHoldMs()) * time.Millisecond
	a.stepsAside.Store(terms.GetStepsAside())
	if a.confirmsRoutes = terms.GetConfirmsRoutes(); !a.confirmsRoutes {
		a.sidecar.resetWaits(a.ledger)
	}
	a.hold.attached(limit)
	a.useIdentity(terms)
	if !a.attached {
		a.sidecar.attachments.Add(1)
	}
	a.attached, a.served = true, true
	replica, _ := peer.FromContext(a.up.stream.Context())
	a.log.Info("attached to the cluster", "replica", replica.Addr, "holds", a.holds, "hold", limit)
}

// part tells the cluster that the node is gone, behind the node's last words. The end of the stream
// would not say that: a proxy may end it too.
func (a *attempt) part(ctx context.Context) {
	lastWords := &slimcppb.SidecarNote{NodeGone: true, Goodbye: a.saysGoodbye()}
	go func() {
		<-a.unread
		a.up.passWithheld()
		a.up.pass(note.Message(lastWords))
		a.up.close()
	}()
	sleep.For(ctx, partingTimeout)
}
