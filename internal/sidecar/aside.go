package sidecar

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sidecar/traffic"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file has a hub step aside before it stops (protocol B2). The sidecar asks again and again, and
// its replica says what the node should still wait for.

const (
	// StepAsideLimit bounds the whole wait. It is below the 90 s after which systemd kills.
	StepAsideLimit = 80 * time.Second
	// idleLimit bounds it unless routes have moved within stopAnswerLimit.
	idleLimit = 30 * time.Second
	// otherHubLimit is the part of that in which the node waits for another hub to step back.
	otherHubLimit = 20 * time.Second
	// stopAnswerLimit is how long no replica may answer. It has room for a move to another one (protocol H8).
	stopAnswerLimit = 4 * time.Second
	// moveLimit is how long a sidecar whose stream has ended may take to reach another replica.
	moveLimit = 2 * time.Second
	// stopPause is the time between two requests.
	stopPause = 100 * time.Millisecond
	// inFlightTime lets the messages pass that had set out before their routes moved.
	inFlightTime = 500 * time.Millisecond
)

const noReplica = "its sidecar reaches no replica"

// ErrGaveUp is wrapped by the error of a wait that has ended before routes led around the node.
var ErrGaveUp = errors.New("the node has not stepped aside in time")

// StepAside returns when the messages of other groups no longer pass the node, or when it is of no use to
// wait for that. The text says which of these it is. Several callers may wait at once.
func (s *Sidecar) StepAside(ctx context.Context) (outcome string, err error) {
	n := s.node.Load()
	if n == nil {
		return "the node does not step aside: it is not connected to its sidecar", nil
	}
	began := time.Now()
	whyNot, err := n.awaitStop(ctx)
	waited := time.Since(began) > stopPause*3/2
	s.drainWaits(ctx)
	var left []string
	if err == nil && whyNot == "" {
		left = n.passBacklog(ctx, began.Add(StepAsideLimit))
	} else if err == nil && waited {
		sleep.For(ctx, inFlightTime) // Some routes may have moved even if the node is still needed.
	}
	switch {
	case err != nil:
		n.log.Warn("messages that pass the node may be lost when it stops", "error", err)
		return "", err
	case len(left) > 0:
		outcome = note.OneLine("the node has stepped aside, and gives up on the messages that are queued on its links with " + strings.Join(left, ", "))
		n.log.Warn(outcome)
		return outcome, nil
	case whyNot != "":
		outcome = "the node does not step aside: " + whyNot
	default:
		outcome = "the node has stepped aside"
	}
	n.log.Info(outcome)
	return outcome, nil
}

// passBacklog is awaitBacklog for a sidecar that accepts the links. Any other does not see their messages.
func (n *node) passBacklog(ctx context.Context, deadline time.Time) (left []string) {
	transit := n.sidecar.options.Transit
	if transit == nil {
		sleep.For(ctx, inFlightTime)
		return nil
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	defer transit(nil)
	return awaitBacklog(ctx, func() map[string]traffic.Transit {
		n.askToStop(&slimcppb.StopRequest{Impatient: true}) // This renews the mark of an earlier wait.
		return transit(n.ledger.Services())
	})
}

// awaitStop returns why the node has not stepped aside, unless it has.
func (n *node) awaitStop(ctx context.Context) (whyNot string, err error) {
	if n.isStranded() {
		return noReplica, nil
	}
	if !n.stepsAside.Load() {
		return "that needs a cluster of 0.5.0 whose upgrade is finalized", nil
	}
	began := time.Now()
	answeredAt, waitsFor, limit := began, "an answer", idleLimit
	last := n.stopAnswer.Load() // That of an earlier wait does not count.
	for ctx.Err() == nil && time.Since(began) < limit && time.Since(answeredAt) < stopAnswerLimit {
		n.askToStop(&slimcppb.StopRequest{Impatient: time.Since(began) >= otherHubLimit})
		if !sleep.For(n.ctx, stopPause) {
			return "it has ended already", nil
		}
		if n.isStranded() {
			return noReplica, nil
		}
		if answer := n.stopAnswer.Load(); answer != last {
			if answer.GetWaitsFor() == "" {
				return note.OneLine(answer.GetWhyNot()), nil
			}
			last, answeredAt, waitsFor = answer, time.Now(), note.OneLine(answer.GetWaitsFor())
			if answer.GetRoutesMove() {
				limit = min(max(limit, time.Since(began)+stopAnswerLimit), StepAsideLimit)
			}
		}
	}
	return "", fmt.Errorf("%w: after %.0f s it still waits for %s", ErrGaveUp, time.Since(began).Seconds(), waitsFor)
}

// isStranded reports whether it is of no use to wait for a replica. Only a node that others dial, as they
// do a hub, waits for a sidecar that is on its way from one replica to the next.
func (n *node) isStranded() bool {
	attached, alone, _ := n.hold.status()
	dialled := slices.ContainsFunc(n.request.GetConnectionDetails(), func(listener *controllerpb.ConnectionDetails) bool {
		return listener.GetExternalEndpoint() != ""
	})
	return !attached && (alone >= moveLimit || !dialled || !n.stepsAside.Load())
}

// askToStop never blocks. It drops the request while an earlier one waits for a replica that does not read.
func (n *node) askToStop(request *slimcppb.StopRequest) {
	if up := n.uplink.Load(); up != nil && up.askingToStop.CompareAndSwap(false, true) {
		go func() {
			defer up.askingToStop.Store(false)
			up.pass(note.Message(&slimcppb.SidecarNote{StopRequest: request}))
		}()
	}
}
