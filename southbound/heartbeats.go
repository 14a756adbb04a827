package southbound

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/heartbeat"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file is the replica's end of the heartbeat (protocol H8).

// beats is the heartbeat of one stream whose sidecar understands it.
type beats struct {
	heartbeat.Sender
	// queued says that a beat waits in the outbox. A second one would only take the place of a command.
	queued atomic.Bool
}

// beatingStreams are those whose terms promise beats. One timer serves them all, since waking the
// process costs more than a beat.
type beatingStreams struct {
	mu      sync.Mutex
	streams map[*stream]struct{}
}

// add begins the beats of a stream. They end with it.
func (b *beatingStreams) add(st *stream) {
	st.sidecar.beats.Announced() // A sidecar that registers may repeat its node's names.
	b.mu.Lock()
	defer b.mu.Unlock()
	b.streams[st] = struct{}{}
}

// run beats until the context ends.
func (b *beatingStreams) run(ctx context.Context, store *fsm.Store) {
	sleep.Every(ctx, heartbeat.Period, func() {
		view := store.View()
		for _, st := range b.living() {
			st.reportMissedBeat(view)
			st.beat(view)
		}
	})
}

func (b *beatingStreams) living() []*stream {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.streams, func(st *stream, _ struct{}) bool { return st.ctx.Err() != nil })
	return slices.Collect(maps.Keys(b.streams))
}

// beat sends a beat if the stream owes one.
func (st *stream) beat(view *fsm.View) {
	beats := st.sidecar.beats
	if beats.queued.Load() {
		return
	}
	next := beats.Next(isGateway(view, st.registration.nodeID) || st.mayHideAnnouncement())
	if next == nil {
		return
	}
	beats.queued.Store(true)
	if !st.outbox.offerNoted(note.Message(&slimcppb.SidecarNote{Beat: next}), func() { beats.queued.Store(false) }) {
		beats.queued.Store(false)
		beats.Announced() // The sidecar still waits for the last beat.
	}
}

// reportMissedBeat is for a leader of 0.5.0, which does not ask the hubs by itself (protocol B4).
func (st *stream) reportMissedBeat(view *fsm.View) {
	if view.ActiveSchema() >= fsm.BypassSchema && st.sidecar.beats.Missed() && isGateway(view, st.registration.nodeID) {
		st.service.tell(func(hooks *Hooks) sessionHook { return hooks.MissedBeat }, st.registration.nodeID, st.sessionName())
	}
}

func isGateway(view *fsm.View, nodeID string) bool {
	for range view.LinksOf(nodeID) {
		return true
	}
	return false
}

// mayHideAnnouncement reports whether an announcement could be waiting behind what the replica reads
// now. The sidecar would expect beats for it.
func (st *stream) mayHideAnnouncement() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.routeLists > 0 || st.handling.Load()
}

// greeting returns the first message of a stream (protocol A4). It tells a sidecar that probes which
// replica it has reached, before that sidecar registers anything.
func (st *stream) greeting() *controllerpb.ControlMessage {
	ack := &controllerpb.Ack{Success: true}
	if s := st.service; st.sidecar.hasBeats() {
		ready := !s.isDraining() && (s.ready == nil || s.ready())
		note.Attach(ack, &slimcppb.SidecarNote{Greeting: &slimcppb.Greeting{ReplicaId: s.proposer.ReplicaID(), Ready: ready}})
	}
	return &controllerpb.ControlMessage{MessageId: uuid.NewString(), Payload: &controllerpb.ControlMessage_Ack{Ack: ack}}
}
