package reconciler

import (
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
	"github.com/slim-cp/slim-cp/southbound"
)

const (
	// silenceHold: in the first time of a leadership nobody is taken for silent. All
	// nodes are asked for their lists then.
	silenceHold = 20 * time.Second
	// silenceSettle is the wait before a node's silence is judged.
	silenceSettle = time.Second
	// silenceFresh is how long a node counts as one that does not answer without
	// that being said again.
	silenceFresh = southbound.SilentAfter + 5*time.Second
	// silentFew nodes, and one for silentShare that answer meanwhile, may fall silent at
	// the same time. If it is more, the cause is not in the nodes. Those that were asked
	// nothing tell nothing.
	silentFew   = 5
	silentShare = 10
	// silenceWarned is how often that is logged.
	silenceWarned = time.Minute
	// silenceLimit ends that doubt, since "status" would never name these nodes otherwise.
	silenceLimit = 5 * time.Minute
)

// silenceJudge says whether nodes that do not answer are to blame for it. A node that
// is taken for silent loses the links that it has not made, so a fault of this process
// or of the network must not be taken for one of the whole fleet.
type silenceJudge struct {
	logger hclog.Logger
	began  time.Time

	mu sync.Mutex
	// unanswered and answered say when nodes last left a request unanswered and when
	// they last answered one, by node id.
	unanswered, answered map[string]time.Time
	warned               time.Time
}

func newSilenceJudge(logger hclog.Logger) *silenceJudge {
	return &silenceJudge{
		logger: logger, began: time.Now(),
		unanswered: map[string]time.Time{}, answered: map[string]time.Time{},
	}
}

// note takes down that a node does not answer.
func (j *silenceJudge) note(nodeID string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unanswered[nodeID] = time.Now()
}

// answers notes that a node answers.
func (j *silenceJudge) answers(nodeID string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.unanswered, nodeID)
	j.answered[nodeID] = time.Now()
}

// answeredSince reports whether a node has answered a request at a time or later.
func (j *silenceJudge) answeredSince(nodeID string, since time.Time) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return !j.answered[nodeID].Before(since)
}

// forget: the node has no session any more.
func (j *silenceJudge) forget(nodeID string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.unanswered, nodeID)
	delete(j.answered, nodeID)
}

// Why no node is taken for silent.
const (
	heldByTakeover = "new_leader"
	heldByMany     = "many_nodes"
)

// held returns why no node is taken for silent now, "" if nodes are.
func (j *silenceJudge) held() string {
	now := time.Now()
	if now.Sub(j.began) < silenceHold {
		return heldByTakeover
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, last := range []map[string]time.Time{j.unanswered, j.answered} {
		maps.DeleteFunc(last, func(_ string, at time.Time) bool { return now.Sub(at) > silenceFresh })
	}
	if len(j.unanswered) <= max(silentFew, len(j.answered)/silentShare) {
		return ""
	}
	return heldByMany
}

// believed reports whether a node that does not answer is to be taken for silent.
func (j *silenceJudge) believed() bool {
	cause := j.held()
	j.mu.Lock()
	defer j.mu.Unlock()
	if cause == heldByMany && time.Since(j.warned) >= silenceWarned {
		j.warned = time.Now()
		j.logger.Warn("many nodes stopped answering at the same time: none is treated as silent for five minutes", "nodes", len(j.unanswered), "answering", len(j.answered))
	}
	return cause == ""
}

// probeTimeout is how long the lists that probe an overdue node may take. The
// node is wedged in a dial; it answers when that ends, or its stream does.
const probeTimeout = 24 * time.Hour

// unanswered: the node has said nothing about a request for southbound.SilentAfter
// since it was handed to its stream. A node works off nothing while it dials.
func (d *driver) unanswered(flight *flight) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped != nil || d.flight != flight || flight.phase == flightProposing {
		return
	}
	d.endList()
	flight.phase = flightUnanswered
	d.l.silence.note(d.id)
	// Its answer may be under way, and so may be the same word about others.
	d.after(timerSilence, silenceSettle)
}

// checkSilence runs when a node has left a request unanswered for long.
func (d *driver) checkSilence() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped == nil && d.report == reportDue {
		d.reportSilence()
	}
	if d.stopped != nil || d.flight == nil || d.flight.phase != flightUnanswered || d.silent {
		return
	}
	// If it is not believed now, southbound says it again.
	d.flight.phase = flightAsking
	if !d.mayStillDial() && (time.Since(d.flight.since) > silenceLimit || d.l.silence.believed()) {
		d.setSilent(true)
	}
}

// heard notes that the node answers.
func (d *driver) heard() {
	d.attempts, d.pausedUntil = 0, time.Time{}
	d.l.silence.answers(d.id)
	if d.silent {
		d.setSilent(false)
	}
}

func (d *driver) setSilent(silent bool) {
	d.silent = silent
	if silent {
		d.logger.Warn("node does not answer, it gets no new links", "since", d.flight.since)
	} else {
		d.logger.Info("node answers again")
	}
	d.reportSilence()
}

// reportSilence puts into the log whether the node answers, as it is now. One such
// proposal is out at a time: two could be applied in the wrong order.
func (d *driver) reportSilence() {
	if d.report == reportOut {
		return
	}
	d.report = reportOut
	silent := d.silent
	observed := &slimcppb.Observed{Silent: &silent}
	if silent {
		observed.HungLinks = d.hungLinks()
	}
	d.l.outbox.send(outgoing{command: d.observed(observed), done: func(result fsm.Result, err error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.report = reportSettled
		switch {
		case d.stopped != nil:
		case err != nil && result.Err == nil:
			d.report = reportDue
			d.after(timerSilence, proposeRetryDelay)
		case d.silent != silent:
			d.reportSilence()
		}
	}})
}

// overdue handles a request that timed out. The slot stays taken: the only thing
// sent is one pair of list requests, whose answer tells what the node holds
// (protocol C9).
func (d *driver) overdue(flight *flight) {
	if flight.overdue {
		return
	}
	flight.overdue = true
	d.logger.Warn("node is overdue: it has not answered a command", "since", flight.since)
	d.endList()
	d.l.countRead(d.id, resync.Overdue)
	d.requestLists(flight, probeTimeout, false)
}

// lateAnswer frees the slot of an overdue request: what became of it the lists
// will tell.
func (d *driver) lateAnswer(flight *flight) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopped != nil || d.flight != flight {
		return
	}
	d.heard()
	d.endList()
	d.reads.Request(resync.RequestFailed)
	d.freeSlot()
}
