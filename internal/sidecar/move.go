package sidecar

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/sidecar/heartbeat"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file moves a sidecar away from a replica that has fallen silent (protocol H8).
//
// Silence alone ends no stream, since the fault may be the site's own line, and the silent replica may
// be the only one. The sidecar opens further streams, and reads their greetings. It registers on the
// very stream that has greeted it, because a load balancer might lead a new one to the silent replica.

const (
	// A load balancer may lead a probe to the silent replica too, so no probe waits for the one before.
	// The pause between two grows from firstProbePause to longestProbePause.
	firstProbePause, longestProbePause = 250 * time.Millisecond, 2 * time.Second
	// maxProbes bounds those that are under way.
	maxProbes = 6
)

// leaveIfSilent runs until the attempt ends, and ends it when another replica should serve the node.
func (a *attempt) leaveIfSilent(ctx context.Context, end context.CancelCauseFunc, replica string) {
	probe := func(ctx context.Context) *channel { return a.sidecar.probe(ctx, replica) }
	for a.watch.AwaitSilence(ctx) {
		if a.successor = search(ctx, a.watch, probe); a.successor != nil {
			end(fmt.Errorf("the replica %.253q is silent, and %.253q answers", replica, a.successor.greeting.GetReplicaId()))
			return
		}
	}
}

// search probes for as long as a replica stays silent. It returns nil if that ends first, or the context does.
func search(ctx context.Context, watch *heartbeat.Watch, probe func(context.Context) *channel) *channel {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers, room := make(chan *channel), make(chan struct{}, maxProbes)
	for pause := max(firstProbePause, watch.RoundTrip()); watch.Silent(); pause = min(pause*5/4, longestProbePause) {
		select {
		case room <- struct{}{}:
			probes.Go(func() {
				defer func() { <-room }()
				handOver(ctx, probe(ctx), answers)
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

// handOver closes a channel that nobody takes.
func handOver(ctx context.Context, found *channel, to chan<- *channel) {
	if found == nil {
		return
	}
	select {
	case to <- found:
	case <-ctx.Done():
		found.close()
	}
}

// probe returns a stream to a ready replica other than the silent one, or nil.
func (s *Sidecar) probe(ctx context.Context, silent string) *channel {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	c, err := s.open(ctx, true)
	if err != nil {
		s.options.Logger.Debug("a probe has failed", "error", err)
		return nil
	}
	keep := context.AfterFunc(ctx, c.close)
	first, _ := c.receive() // A stream that has ended has no greeting.
	c.greeting = note.OfReplica(first.GetAck()).GetGreeting()
	if !keep() || !c.greeting.GetReady() || c.greeting.GetReplicaId() == silent {
		c.close()
		return nil
	}
	return c
}

// takeBeat never blocks. If the beat before has not gone back yet, this one does not.
func (a *attempt) takeBeat(beat *slimcppb.Beat) {
	a.watch.Beat(beat)
	select {
	case a.stamps <- beat.GetStamp():
	default:
	}
}

// returnBeats runs until the attempt ends. A beat may have to wait behind a long list of the node.
func (a *attempt) returnBeats(ctx context.Context) {
	for {
		select {
		case stamp := <-a.stamps:
			a.up.pass(note.Message(&slimcppb.SidecarNote{Beat: &slimcppb.Beat{Stamp: stamp}}))
		case <-ctx.Done():
			return
		}
	}
}
