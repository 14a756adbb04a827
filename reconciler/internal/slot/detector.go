package slot

import (
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/southbound"
)

const (
	// electionGrace is the time at the start of a leadership in which no node is declared silent. The
	// lists of all nodes are being read then.
	electionGrace = 20 * time.Second
	// observationTTL is how long a node's last answer, or its last unanswered request, counts when the
	// detector compares how many nodes answer and how many do not.
	observationTTL = southbound.SilentAfter + 5*time.Second
	// The detection of silence is suspended if more than maxSilentNodes nodes do not answer, and also
	// more than one for each answeringPerSilent nodes that do. The cause is then probably not in the
	// nodes. Nodes without a recent request do not count.
	maxSilentNodes     = 5
	answeringPerSilent = 10
	// warningInterval is the least time between two warnings that too many nodes have fallen silent.
	warningInterval = time.Minute
)

// These are the causes for which the detection of silence is suspended.
const (
	SuspendedByElection = "new_leader"
	SuspendedByMany     = "many_nodes"
)

// SilenceDetector decides whether a node that does not answer may be declared silent. A silent node
// loses the links that it has yet to dial, so a fault of this process or of the network must not be
// mistaken for a fault of the whole fleet. All slots of a leadership share one detector.
type SilenceDetector struct {
	logger      hclog.Logger
	leaderSince time.Time

	mu sync.Mutex
	// unansweredAt and answeredAt have, by node id, when a node last left a request unanswered, and
	// when it last answered one.
	unansweredAt, answeredAt map[string]time.Time
	warnedAt                 time.Time
}

// NewSilenceDetector returns the detector of a leadership that begins now.
func NewSilenceDetector(logger hclog.Logger) *SilenceDetector {
	return &SilenceDetector{
		logger: logger, leaderSince: time.Now(),
		unansweredAt: map[string]time.Time{}, answeredAt: map[string]time.Time{},
	}
}

func (j *SilenceDetector) recordUnanswered(nodeID string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unansweredAt[nodeID] = time.Now()
}

func (j *SilenceDetector) recordAnswer(nodeID string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.unansweredAt, nodeID)
	j.answeredAt[nodeID] = time.Now()
}

// AnsweredSince reports whether a node has answered a request at a time or later.
func (j *SilenceDetector) AnsweredSince(nodeID string, since time.Time) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return !j.answeredAt[nodeID].Before(since)
}

// forget drops a node whose session is over.
func (j *SilenceDetector) forget(nodeID string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.unansweredAt, nodeID)
	delete(j.answeredAt, nodeID)
}

// SuspensionCause returns why the detection of silence is suspended now, or "" if it is not.
func (j *SilenceDetector) SuspensionCause() string {
	now := time.Now()
	if now.Sub(j.leaderSince) < electionGrace {
		return SuspendedByElection
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, last := range []map[string]time.Time{j.unansweredAt, j.answeredAt} {
		maps.DeleteFunc(last, func(_ string, at time.Time) bool { return now.Sub(at) > observationTTL })
	}
	if len(j.unansweredAt) <= max(maxSilentNodes, len(j.answeredAt)/answeringPerSilent) {
		return ""
	}
	return SuspendedByMany
}

// mayDeclareSilent reports whether the detection of silence is active. It logs a warning if too many
// nodes are not answering.
func (j *SilenceDetector) mayDeclareSilent() bool {
	cause := j.SuspensionCause()
	j.mu.Lock()
	defer j.mu.Unlock()
	if cause == SuspendedByMany && time.Since(j.warnedAt) >= warningInterval {
		j.warnedAt = time.Now()
		j.logger.Warn("many nodes stopped answering at the same time: none is treated as silent for five minutes",
			"nodes", len(j.unansweredAt), "answering", len(j.answeredAt))
	}
	return cause == ""
}
