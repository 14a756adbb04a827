package southbound

import "time"

// silenceSteps is the number of timer steps into which SilentAfter is divided. Silence is counted in
// steps, not by the clock, so that a pause of this process does not count against the node.
const silenceSteps = 10

// startSilenceTimer starts measuring the node's silence when a request is written to the stream. Time
// in the outbox is not the node's fault.
func (st *stream) startSilenceTimer(id string, w *answerWaiter) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.waiters[id] == w && w.onSilent != nil {
		w.silenceTimer = time.AfterFunc(SilentAfter/silenceSteps, func() { st.countSilence(id) })
	}
}

// countSilence counts a step in which the node has not responded to a request. No step counts while an
// earlier message is being handled, since the answer may be queued behind it.
func (st *stream) countSilence(id string) {
	st.mu.Lock()
	defer st.mu.Unlock()
	w, waiting := st.waiters[id]
	if !waiting {
		return
	}
	if !st.handlingMessage.Load() {
		w.silentSteps++
	}
	if w.silentSteps >= silenceSteps {
		w.silentSteps = 0
		go w.onSilent()
	}
	w.silenceTimer.Reset(SilentAfter / silenceSteps)
}
