package sidecar

import (
	"context"
	"fmt"
	"sync"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/heartbeat"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// This file moves a sidecar away from a replica that has fallen silent (protocol H8).
//
// Silence alone ends no stream, since the fault may be the site's own network, and the silent replica
// may be the only one. The sidecar opens further streams as probes, and reads which replica answers
// each. It registers on the probe's own stream, because a load balancer might lead a new stream to the
// silent replica.

const (
	// The interval between two probes for another replica grows from firstProbeInterval to
	// maxProbeInterval. Probes overlap, since a load balancer may send any of them to the silent
	// replica.
	firstProbeInterval, maxProbeInterval = 250 * time.Millisecond, 2 * time.Second
	// maxProbes bounds the concurrent probes for another replica.
	maxProbes = 6
)

// switchReplicaIfSilent ends the attempt when its replica falls silent and another replica answers. It runs
// until the attempt ends.
func (a *attachAttempt) switchReplicaIfSilent(ctx context.Context, end context.CancelCauseFunc, replica string) {
	probe := func(ctx context.Context) *replicaStream { return a.sidecar.probeReplica(ctx, replica) }
	for a.heartbeats.AwaitSilence(ctx) {
		if a.nextStream = findOtherReplica(ctx, a.heartbeats, probe); a.nextStream != nil {
			end(fmt.Errorf("the replica %.253q is silent, and %.253q answers", replica, a.nextStream.greeting.GetReplicaId()))
			return
		}
	}
}

// findOtherReplica probes while the current replica stays silent, and returns a stream to another
// replica. It returns nil if the silence or the context ends first.
func findOtherReplica(ctx context.Context, watch *heartbeat.Watch, probe func(context.Context) *replicaStream) *replicaStream {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers, permits := make(chan *replicaStream), make(chan struct{}, maxProbes)
	for pause := max(firstProbeInterval, watch.RoundTrip()); watch.Silent(); pause = min(pause*5/4, maxProbeInterval) {
		select {
		case permits <- struct{}{}:
			probes.Go(func() {
				defer func() { <-permits }()
				sendOrClose(ctx, probe(ctx), answers)
			})
		default:
		}
		select {
		case found := <-answers:
			if watch.Silent() {
				return found
			}
			found.close()
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

// sendOrClose passes the replica stream found, unless it is nil, to the Go channel to. It closes the
// stream if the context ends first.
func sendOrClose(ctx context.Context, found *replicaStream, to chan<- *replicaStream) {
	if found == nil {
		return
	}
	select {
	case to <- found:
	case <-ctx.Done():
		found.close()
	}
}

// probeReplica opens one stream, and returns it if it leads to a ready replica other than the silent
// one. Otherwise it returns nil.
func (s *Sidecar) probeReplica(ctx context.Context, silent string) *replicaStream {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	c, err := s.openReplicaStream(ctx, true)
	if err != nil {
		s.options.Logger.Debug("a probe has failed", "error", err)
		return nil
	}
	keep := context.AfterFunc(ctx, c.close)
	first, _ := c.receive() // After an error first is nil, which fails the check of the greeting below.
	c.greeting = note.OfReplicaAck(first.GetAck()).GetGreeting()
	if !keep() || !c.greeting.GetReady() || c.greeting.GetReplicaId() == silent {
		c.close()
		return nil
	}
	return c
}

// handleHeartbeat records a heartbeat and queues its echo, without blocking. The echo is dropped if the
// previous one is still queued.
func (a *attachAttempt) handleHeartbeat(beat *slimcppb.Beat) {
	a.heartbeats.OnHeartbeat(beat)
	select {
	case a.stampsToEcho <- beat.GetStamp():
	default:
	}
}

// echoHeartbeats sends heartbeats back to the replica until the attempt ends. An echo may have to wait
// behind a long route list that is being forwarded.
func (a *attachAttempt) echoHeartbeats(ctx context.Context) {
	for {
		select {
		case stamp := <-a.stampsToEcho:
			a.up.send(note.NewAckMessage(&slimcppb.SidecarNote{Beat: &slimcppb.Beat{Stamp: stamp}}))
		case <-ctx.Done():
			return
		}
	}
}
