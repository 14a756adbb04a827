package southbound

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/heartbeat"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

// sidecar is what a stream knows of the sidecar at its other end (protocol H1).
type sidecar struct {
	// continued says that the node has kept its links and routes, and that the log can record this.
	continued bool
	// sums says that the sidecar sums route lists as this replica would.
	sums bool
	// shortensAcks says that it leaves the routes out of an acknowledgement when it is asked to.
	shortensAcks bool
	nodeGone     atomic.Bool
	// goodbye says that the node is gone for good (protocol D9).
	goodbye atomic.Bool
	// told are the terms that the sidecar was sent last. stream.mu guards them.
	told *slimcppb.HoldTerms
	// watching begins the lists of neighbours.
	watching sync.Once
	// beats is nil if the sidecar is too old for them.
	beats *beats
	// ledger is nil if the sidecar is too old for one.
	ledger *ledger
	// stopping says that a StopRequest is being answered. Whoever has set it may use steppedAt, the time at
	// which this stream last had its node step aside.
	stopping  atomic.Bool
	steppedAt time.Time
	// queryBytes is nil until the sidecar has sent a route query. Only the reader of the stream uses it.
	queryBytes *rate.Limiter
}

// sidecarOf returns nil for the stream of a node that connects by itself.
func sidecarOf(ctx context.Context, view *fsm.View) *sidecar {
	values := metadata.ValueFromIncomingContext(ctx, note.Header)
	if len(values) == 0 {
		return nil
	}
	s := &sidecar{
		continued:    values[0] == note.Continued && view.ActiveSchema() >= fsm.WitnessSchema,
		sums:         slices.Contains(metadata.ValueFromIncomingContext(ctx, note.SumsHeader), note.SumsVersion),
		shortensAcks: slices.Contains(metadata.ValueFromIncomingContext(ctx, note.AcksHeader), note.AcksVersion),
	}
	if slices.Contains(metadata.ValueFromIncomingContext(ctx, note.BeatsHeader), note.BeatsVersion) {
		s.beats = &beats{}
	}
	if slices.Contains(metadata.ValueFromIncomingContext(ctx, note.LedgerHeader), note.LedgerVersion) {
		s.ledger = &ledger{}
	}
	return s
}

func (s *sidecar) continues() bool { return s != nil && s.continued }
func (s *sidecar) hasBeats() bool  { return s != nil && s.beats != nil }
func (s *sidecar) lostNode() bool  { return s != nil && s.nodeGone.Load() }

// carriesLinks reports whether the node would drop its links with the stream.
func (st *stream) carriesLinks() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.sidecar == nil || st.sidecar.told == nil
}

// tellTerms tells a sidecar that it may hold its node, and for how long, unless it knows.
func (st *stream) tellTerms() {
	view := st.service.store.View()
	if st.sidecar == nil || view.ActiveSchema() < fsm.WitnessSchema {
		return
	}
	terms := &slimcppb.HoldTerms{
		HoldMs:          uint64(view.Hold().Milliseconds()),
		ListsNeighbours: st.registration.command.GetLinkKey() && view.ActiveSchema() >= fsm.LinkKeySchema,
		StepsAside:      view.ActiveSchema() >= fsm.BypassSchema,
		ConfirmsRoutes:  view.ActiveSchema() >= fsm.RouteWaitSchema,
		TakesTraffic:    st.service.setTraffic != nil && st.registration.command.GetLinkKey(),
	}
	if st.sidecar.hasBeats() {
		terms.BeatMs = uint32(heartbeat.Period.Milliseconds())
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	if !proto.Equal(terms, st.sidecar.told) && st.outbox.offerNoted(note.Message(&slimcppb.SidecarNote{Terms: terms}), nil) {
		if st.sidecar.told == nil && st.sidecar.hasBeats() {
			st.service.beating.add(st)
		}
		st.sidecar.told = terms
	}
}

// renewTerms follows a change of the schema or of the limit. The state learns of the sidecar before
// the sidecar learns that it may hold. It returns false if the context ended first.
func (p *proposals) renewTerms(ctx context.Context) bool {
	if p.sidecar == nil {
		return true
	}
	name, store := p.sessionName(), p.service.store
	for tries := (retry.Backoff{}); ; {
		view := store.View()
		if _, open := view.SessionNode(name); !open || view.ActiveSchema() < fsm.WitnessSchema {
			return true
		}
		if view.SessionHeld(name) {
			p.tellTerms()
			p.sendNeighbours()
			p.renewLinkKey(view)
			return true
		}
		hold := &slimcppb.Command_HoldSession{HoldSession: &slimcppb.HoldSession{Session: name.Proto()}}
		_, _ = p.service.propose(ctx, &slimcppb.Command{Schema: fsm.WitnessSchema, Payload: hold}) // The next view tells.
		if !tries.Wait(ctx) {
			return false
		}
	}
}

// tellEvicted tells a sidecar whose registration is refused if the cluster has recorded an eviction.
// After any other refusal the sidecar goes on holding its node (protocol H4).
func (st *stream) tellEvicted() {
	node := st.registration.command
	if st.sidecar != nil && st.service.store.View().Evicted(node.GetGroup(), node.GetNode()) {
		st.outbox.offer(note.Message(&slimcppb.SidecarNote{Evicted: true}))
		st.flush()
	}
}
