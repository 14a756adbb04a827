package traffic

import (
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/outbox"
	"github.com/slim-cp/slim-cp/southbound/note"
)

const (
	// sampleInterval is the time between two samples of the connections. keptSamples of them cover 10 s.
	sampleInterval, keptSamples = 500 * time.Millisecond, 20
	// Received traffic is stalled (NOT_TAKEN) once the neighbour lacked flow-control credit in
	// starvedSamples of the kept samples. It recovers when the neighbour had credit in all of the latest
	// recoverySamples. Sent traffic is saturated if messages waited in saturatedSamples of the kept samples.
	starvedSamples, recoverySamples, saturatedSamples = 15, 4, 10

	// Received traffic counts as stalled only below these rates, since at full speed a sender is also
	// out of flow-control credit most of the time. A message waits behind the hub's window of 1 MB and a
	// node's queue of 128 messages; below these rates, either takes more than two seconds to drain.
	slowBytesPerSecond, slowMessagesPerSecond = 1 << 19, 64
)

// neighbourSample is the state of a neighbour's connections at one time.
type neighbourSample struct {
	at     time.Time
	totals [2]totals
	// isStarved is true if the neighbour has little flow-control credit left.
	isStarved bool
	outbox    outbox.State
}

// sampleHistory has the latest samples of one neighbour, oldest first, and the congestion that they show in
// each direction.
type sampleHistory struct {
	samples    []neighbourSample
	congestion [2]slimcppb.Congestion
}

func (h *sampleHistory) add(l neighbourSample) {
	// One extra sample is kept. It only supplies the totals from which the rates are computed.
	if h.samples = append(h.samples, l); len(h.samples) > keptSamples+1 {
		h.samples = slices.Delete(h.samples, 0, 1)
	}
	h.congestion[received], h.congestion[sent] = h.receivedCongestion(), h.sentCongestion()
}

func (h *sampleHistory) latest() neighbourSample { return h.samples[len(h.samples)-1] }

// receivedCongestion infers from the neighbour's credit whether the node takes its messages.
func (h *sampleHistory) receivedCongestion() slimcppb.Congestion {
	starved := func(l neighbourSample) bool { return l.isStarved }
	isStarved := h.countSamples(recoverySamples, starved) > 0
	if h.congestion[received] != slimcppb.Congestion_CONGESTION_NOT_TAKEN {
		isStarved = isStarved && h.countSamples(keptSamples, starved) >= starvedSamples
	}
	if messages, bytes := h.rates(received); isStarved && (bytes < slowBytesPerSecond || messages < slowMessagesPerSecond) {
		return slimcppb.Congestion_CONGESTION_NOT_TAKEN
	}
	return slimcppb.Congestion_CONGESTION_NONE
}

// sentCongestion reads from the outbox whether the neighbour takes its messages.
func (h *sampleHistory) sentCongestion() slimcppb.Congestion {
	switch now := h.latest().outbox; {
	case now.Wait >= note.LongWait && now.LacksCredit:
		return slimcppb.Congestion_CONGESTION_NOT_TAKEN
	case h.countSamples(keptSamples, func(l neighbourSample) bool { return l.outbox.Messages > 0 }) >= saturatedSamples:
		return slimcppb.Congestion_CONGESTION_SATURATED
	}
	return slimcppb.Congestion_CONGESTION_NONE
}

// countSamples returns how many of the latest samples match.
func (h *sampleHistory) countSamples(latest int, matches func(neighbourSample) bool) (n int) {
	for _, l := range h.samples[max(len(h.samples)-latest, 0):] {
		if matches(l) {
			n++
		}
	}
	return n
}

// rates returns the messages and bytes per second in one direction, over the kept samples.
func (h *sampleHistory) rates(dir direction) (messages, bytes float64) {
	first, last := h.samples[0], h.latest()
	seconds := last.at.Sub(first.at).Seconds()
	if seconds <= 0 {
		return 0, 0
	}
	before, now := first.totals[dir], last.totals[dir]
	return float64(now.messages-before.messages) / seconds, float64(now.bytes-before.bytes) / seconds
}

// flow returns the totals, rates and congestion of one direction, as of the latest sample.
func (h *sampleHistory) flow(dir direction) *slimcppb.Flow {
	now := h.latest().totals[dir]
	messages, bytes := h.rates(dir)
	return &slimcppb.Flow{
		Messages: now.messages, Bytes: now.bytes, MessagesPerSecond: float32(messages), BytesPerSecond: float32(bytes),
		Congestion: h.congestion[dir],
	}
}
