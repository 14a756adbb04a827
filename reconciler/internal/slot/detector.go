package slot

import (
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/southbound"
)

const (
	// silenceHold is the first time of a leadership, in which no node is taken for silent. All nodes are asked
	// for their lists then.
	silenceHold = 20 * time.Second
	// silenceFresh is how long a node counts as one that does not answer, unless that is said again.
	silenceFresh = southbound.SilentAfter + 5*time.Second
	// So many nodes may fall silent at the same time: silentFew, or one for each silentShare nodes that answer
	// meanwhile. If more do, the cause is not in the nodes. Nodes that were asked nothing tell nothing.
	silentFew   = 5
	silentShare = 10
	// silenceWarned is how often the log says that too many nodes have fallen silent.
	silenceWarned = time.Minute
)

// These are the reasons for which no node is taken for silent.
const (
	HeldByTakeover = "new_leader"
	HeldByMany     = "many_nodes"
)

// Judge says whether nodes that do not answer are to blame for it. A node that is taken for silent loses the
// links that it has not made, so a fault of this process or of the network must not be taken for one of the
// whole fleet. All slots of a leadership share one judge.
type Judge struct {
	logger hclog.Logger
	began  time.Time

	mu sync.Mutex
	// unanswered and answered say when each node last left a request unanswered, and when it last answered one.
	unanswered, answered map[string]time.Time
	warned               time.Time
}

// NewJudge returns the judge of a leadership that begins now.
func NewJudge(logger hclog.Logger) *Judge {
	return &Judge{
		logger: logger, began: time.Now(),
		unanswered: map[string]time.Time{}, answered: map[string]time.Time{},
	}
}

// note takes down that a node does not answer.
func (j *Judge) note(nodeID string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unanswered[nodeID] = time.Now()
}

// answers takes down that a node answers.
func (j *Judge) answers(nodeID string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.unanswered, nodeID)
	j.answered[nodeID] = time.Now()
}

// AnsweredSince reports whether a node has answered a request at a time or later.
func (j *Judge) AnsweredSince(nodeID string, since time.Time) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return !j.answered[nodeID].Before(since)
}

// forget drops a node whose session is over.
func (j *Judge) forget(nodeID string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.unanswered, nodeID)
	delete(j.answered, nodeID)
}

// Held returns why no node is taken for silent now, or "" if nodes are.
func (j *Judge) Held() string {
	now := time.Now()
	if now.Sub(j.began) < silenceHold {
		return HeldByTakeover
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, last := range []map[string]time.Time{j.unanswered, j.answered} {
		maps.DeleteFunc(last, func(_ string, at time.Time) bool { return now.Sub(at) > silenceFresh })
	}
	if len(j.unanswered) <= max(silentFew, len(j.answered)/silentShare) {
		return ""
	}
	return HeldByMany
}

// believed reports whether a node that does not answer is to be taken for silent.
func (j *Judge) believed() bool {
	cause := j.Held()
	j.mu.Lock()
	defer j.mu.Unlock()
	if cause == HeldByMany && time.Since(j.warned) >= silenceWarned {
		j.warned = time.Now()
		j.logger.Warn("many nodes stopped answering at the same time: none is treated as silent for five minutes",
			"nodes", len(j.unanswered), "answering", len(j.answered))
	}
	return cause == ""
}
