package traffic

import (
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// sampleInterval is the time between two samples of the connections. keptSamples of them cover 10 s.
	sampleInterval, keptSamples = 500 * time.Millisecond, 20
	// One direction of a link is stalled (NOT_TAKEN) once its sender lacked flow-control credit in
	// starvedSamples of the kept samples. It recovers when the sender had credit in all of the latest
	// recoverySamples. It is saturated if, in saturatedSamples of the kept samples, the sender lacked
	// credit or a write blocked.
	starvedSamples, recoverySamples, saturatedSamples = 15, 4, 10

	// Traffic counts as stalled only below these rates, since at full speed a sender is also out of
	// flow-control credit most of the time. A message waits behind the hub's window of 1 MB and a
	// node's queue of 128 messages; below these rates, either takes more than two seconds to drain.
	slowBytesPerSecond, slowMessagesPerSecond = 1 << 19, 64
)

// neighbourSample is the state of a neighbour's connections at one time.
type neighbourSample struct {
	at    time.Time
	flows [2]flowState
}

type flowState struct {
	totals totals
	// lowOnCredit is true if the sender has little flow-control credit left. writeBlocked is true if a
	// write is waiting for the network.
	lowOnCredit, writeBlocked bool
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
	h.congestion[received], h.congestion[sent] = h.evaluateCongestion(received), h.evaluateCongestion(sent)
}

func (h *sampleHistory) evaluateCongestion(dir direction) slimcppb.Congestion {
	starved := func(f flowState) bool { return f.lowOnCredit }
	isStarved := h.countSamples(dir, recoverySamples, starved) > 0
	if h.congestion[dir] != slimcppb.Congestion_CONGESTION_NOT_TAKEN {
		isStarved = isStarved && h.countSamples(dir, keptSamples, starved) >= starvedSamples
	}
	// A low message rate indicates a stall only for received traffic. Sent traffic can be low on credit
	// without a stall, if large messages cross a fast network with a long round trip.
	messages, bytes := h.rates(dir)
	isSlow := bytes < slowBytesPerSecond || dir == received && messages < slowMessagesPerSecond
	switch isBackpressured := func(f flowState) bool { return f.lowOnCredit || f.writeBlocked }; {
	case isStarved && isSlow:
		return slimcppb.Congestion_CONGESTION_NOT_TAKEN
	case dir == sent && h.countSamples(dir, keptSamples, isBackpressured) >= saturatedSamples:
		return slimcppb.Congestion_CONGESTION_SATURATED
	}
	return slimcppb.Congestion_CONGESTION_NONE
}

// countSamples returns how many of the latest samples match in one direction.
func (h *sampleHistory) countSamples(dir direction, latest int, matches func(flowState) bool) (n int) {
	for _, l := range h.samples[max(len(h.samples)-latest, 0):] {
		if matches(l.flows[dir]) {
			n++
		}
	}
	return n
}

// rates returns the messages and bytes per second in one direction, over the kept samples.
func (h *sampleHistory) rates(dir direction) (messages, bytes float64) {
	first, last := h.samples[0], h.samples[len(h.samples)-1]
	seconds := last.at.Sub(first.at).Seconds()
	if seconds <= 0 {
		return 0, 0
	}
	before, now := first.flows[dir].totals, last.flows[dir].totals
	return float64(now.messages-before.messages) / seconds, float64(now.bytes-before.bytes) / seconds
}

// flow returns the totals, rates and congestion of one direction, as of the latest sample.
func (h *sampleHistory) flow(dir direction) *slimcppb.Flow {
	now := h.samples[len(h.samples)-1].flows[dir].totals
	messages, bytes := h.rates(dir)
	return &slimcppb.Flow{
		Messages: now.messages, Bytes: now.bytes, MessagesPerSecond: float32(messages), BytesPerSecond: float32(bytes),
		Congestion: h.congestion[dir],
	}
}
