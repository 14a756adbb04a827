package sidecar

import (
	"context"
	"errors"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// A node's stream ends alike when it is stopped and when it crashes. But a stop is announced, by a
// step-aside or by a pod's shutdown hook. It is clean if the node still answers then (protocol D8).

const (
	// cleanStopWindow is how long after that answer the node's end counts as clean.
	cleanStopWindow = StepAsideLimit + goodbyeWindow
	// answerIsFreshFor keeps the callers of a pod's hook, who need no credentials, from flooding the node.
	answerIsFreshFor = time.Second
)

var errHangsAtStop = errors.New("the node does not answer, and is being stopped")

// beginStop asks the node for a sign of life in the background. wait reports whether that has come,
// and gives the node at least nodeAnswerTimeout.
func (n *node) beginStop() (wait func() bool) {
	if n.hasAnsweredWithin(answerIsFreshFor) {
		return func() bool { return true }
	}
	ctx, cancel := context.WithCancel(n.ctx)
	patience, answered := time.After(nodeAnswerTimeout), make(chan struct{})
	go func() {
		if n.listConnections(ctx, func(*controllerpb.ConnectionEntry) {}) {
			n.answeredAtStop.Store(new(time.Now()))
			close(answered)
		}
	}()
	return func() bool {
		defer cancel()
		select {
		case <-answered:
		case <-patience:
		case <-ctx.Done():
		}
		select {
		case <-answered:
			return true
		default:
			n.answeredAtStop.Store(nil)
			return false
		}
	}
}

func (n *node) hasAnsweredWithin(period time.Duration) bool {
	at := n.answeredAtStop.Load()
	return at != nil && time.Since(*at) < period
}

// hasFailed reports whether the end of the node's stream is that of a crash or a hang.
func (n *node) hasFailed() bool { return !n.hasAnsweredWithin(cleanStopWindow) }

// recordEnd remembers how the node's stream has ended. The next registration repeats that, since no
// replica may have got the note that the node is gone. The clean stop of a run that no replica has served
// says nothing about the run before.
func (n *node) recordEnd() {
	if n.hasFailed() {
		n.sidecar.RecordError(nodeFailureFinding(context.Cause(n.ctx)))
		n.sidecar.setLastStopClean(false)
	} else if n.everAttached {
		n.sidecar.setLastStopClean(true)
	}
}

func (s *Sidecar) setLastStopClean(isClean bool) {
	if s.lastStopWasClean.Swap(isClean) != isClean && s.options.SaveCleanStop != nil {
		s.options.SaveCleanStop(isClean)
	}
}

// ExpectNodeRestart lets the node's next end count as a clean stop, if the node still answers.
func (s *Sidecar) ExpectNodeRestart() {
	if n := s.node.Load(); n != nil {
		n.beginStop()()
	}
}
