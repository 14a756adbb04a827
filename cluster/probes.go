package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// requestAges tells which results of requests are old enough to be forgotten.
type requestAges struct {
	samples []requestSample // the oldest first, probePeriod apart
}

type requestSample struct {
	at    time.Time
	index uint64
}

// until notes the index of now, and returns the one up to which everything is older
// than requestMemory; 0 if nothing is.
func (a *requestAges) until(index uint64) uint64 {
	now := time.Now()
	if n := len(a.samples); n == 0 || now.Sub(a.samples[n-1].at) >= probePeriod {
		a.samples = append(a.samples, requestSample{at: now, index: index})
	}
	var until uint64
	for len(a.samples) > 0 && now.Sub(a.samples[0].at) >= requestMemory {
		until = a.samples[0].index
		if len(a.samples) == 1 || now.Sub(a.samples[1].at) < requestMemory {
			break
		}
		a.samples = a.samples[1:]
	}
	return until
}

// prober proposes probes for one leadership.
type prober struct {
	*health
	peers    probePeers
	term     uint64
	progress progress
	ages     requestAges
	answers  chan error // of the probe that is under way
	asked    uint64     // the index when it was proposed
	noted    time.Time  // a probe that says how far logs reach was proposed
	failures int
}

// runProbes shows that this leader's commands are applied, and hands over if they are
// not, while it leads.
func (h *health) runProbes(ctx context.Context, term uint64, peers probePeers) {
	p := &prober{health: h, peers: peers, term: term, progress: newProgress(h.store.View().Index())}
	defer h.set("")
	for ticks := time.Tick(probeTick); ; {
		select {
		case <-ticks:
			p.check(ctx)
		case err := <-p.answers:
			p.answers = nil
			p.settle(ctx, err)
		case <-ctx.Done():
			return
		}
	}
}

// check measures, and proposes a probe if one is due and none is under way.
func (p *prober) check(ctx context.Context) {
	view := p.store.View()
	still := p.progress.tick(view.Index(), p.disk.SinceSnapshotBytes() < probePeriod)
	if still <= unhealthyAfter {
		p.set("")
	} else {
		p.set(fmt.Sprintf("it leads, and no command was applied for %s", still.Round(time.Second)))
	}
	forget := p.ages.until(view.Index())
	oldest, remembers := view.OldestRequest()
	confirmed := p.confirmedLogs(view)
	due := remembers && oldest <= forget || len(confirmed) > 0
	if p.answers != nil || still < probePeriod && !due {
		return
	}
	p.asked, p.answers = view.Index(), make(chan error, 1)
	answers := p.answers
	if len(confirmed) > 0 {
		p.noted = time.Now()
	}
	command := probeCommand(view.ActiveSchema(), &slimcppb.Probe{ForgetRequests: forget, Confirmed: confirmed})
	ctx, cancel := context.WithTimeout(ctx, unhealthyAfter)
	if !p.life.calls.run(func() {
		defer cancel()
		answers <- accepted(p.leader.propose(ctx, p.term, command))
	}) {
		cancel()
	}
}

// probeCommand is a command that changes nothing but what is forgotten. Before the
// upgrade to schema 2 is finalized it is one of schema 1 that has no effect.
func probeCommand(schema uint32, probe *slimcppb.Probe) *slimcppb.Command {
	if schema < fsm.HistorySchema {
		return &slimcppb.Command{Payload: &slimcppb.Command_PurgeTombstones{PurgeTombstones: &slimcppb.PurgeTombstones{}}}
	}
	return &slimcppb.Command{Payload: &slimcppb.Command_Probe{Probe: probe}}
}

// confirmedLogs returns how far the replicas' logs reach, where it is farther than the state
// knows; once in a period.
func (p *prober) confirmedLogs(view *fsm.View) []*slimcppb.ConfirmedIndex {
	if view.ActiveSchema() < fsm.HistorySchema || time.Since(p.noted) < probePeriod {
		return nil
	}
	return slices.DeleteFunc(p.peers.confirmed(p.term), func(log *slimcppb.ConfirmedIndex) bool {
		record, ok := view.Replica(log.GetReplicaId())
		return !ok || record.Removed || record.Confirmed >= log.GetIndex()
	})
}

// settle judges the answer of a probe. One that fails while other commands are applied
// says that there are too many, not that they are not applied.
func (p *prober) settle(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil || p.store.View().Index() > p.asked {
		p.failures = 0
		return
	}
	p.failures++
	p.logger.Warn("a probe of this leader was not applied", "failures", p.failures, "error", err)
	if p.failures < maxProbeFailures || !p.peers.mayStop(ctx) {
		return
	}
	p.logger.Warn("this leader applies nothing: transferring the leadership")
	if _, err := p.peers.transfer(ctx, ""); err == nil || ctx.Err() != nil {
		return
	}
	p.life.fail(fmt.Errorf("%w for %s", ErrNotApplying, (maxProbeFailures * unhealthyAfter).Round(time.Second)))
}

// ErrNotApplying stops a leader whose commands are not applied, and which could not hand
// over. The process has to start again.
var ErrNotApplying = errors.New("the leader applied no command")

// probePeers is what a leader's probes need of the other replicas: followers, or alone.
type probePeers interface {
	// confirmed returns how far the replicas' logs reach, as the leader of a term knows it.
	confirmed(term uint64) []*slimcppb.ConfirmedIndex
	// mayStop reports whether somebody else would lead better: a majority of the voters
	// answers, and says nothing about a disk of its own that would stop the next leader too.
	mayStop(ctx context.Context) bool
	transfer(ctx context.Context, nameOrID string) (to string, err error)
}

// followers implements probePeers for one of several replicas.
type followers struct {
	memberChanges
	gate         *raftnet.Gate
	verification *verification
	survey       *survey
}

func (f followers) confirmed(term uint64) []*slimcppb.ConfirmedIndex { return f.gate.Confirmed(term) }

func (f followers) mayStop(ctx context.Context) bool {
	if _, err := f.verification.join(ctx); err != nil {
		return false
	}
	voters, able := countVoters(f.survey.all(ctx), func(m MemberStatus) bool { return m.BootID != "" && m.DiskProblem == "" })
	return able > voters/2
}
