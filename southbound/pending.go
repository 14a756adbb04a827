package southbound

import (
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxBatchNames and maxBatchBytes bound one proposal of announced and withdrawn names (protocol N5).
	maxBatchNames = 1000
	maxBatchBytes = 256 << 10
	// DefaultMaxPending bounds the names and claims of one stream that wait to be
	// proposed. Beyond it the stream is not read.
	DefaultMaxPending = 100_000
)

// pendingChanges queues a node's announcements, withdrawals and claims until they are proposed. It
// keeps only the latest operation for each name and link.
type pendingChanges struct {
	// ready is signalled when a change was added, and dequeued when a batch was taken.
	ready, dequeued chan struct{}
	limit           int // the most names and claims, taken together, that may be queued

	mu              sync.Mutex
	operationByName map[fsm.Name]nameOperation
	claimMessageIDs map[string]string // message id by link id
	arrivals        []queueEntry      // each name and claim once, in order of arrival
}

// nameOperation is a node's latest announcement or withdrawal of a name.
type nameOperation struct {
	withdraw bool
	// mayBeRepeated is true if the name was announced more than once, or only when the node
	// reconnected. Several applications may then serve it, so its withdrawal must be checked against
	// the node's route list (protocol N7).
	mayBeRepeated bool
	// wasWithdrawn is true if the name was withdrawn before this announcement. The announcement must
	// then be proposed even if the state already has it.
	wasWithdrawn bool
}

// queueEntry keeps the position of a pending change in the queue. It is a claim if linkID is set, and
// otherwise a name.
type queueEntry struct {
	linkID string
	name   fsm.Name
	at     time.Time
}

// batch is the content of one proposal: name changes, or one claim.
type batch struct {
	changes   []*slimcppb.NameChange
	names     []fsm.Name // the parsed name of each change
	linkID    string
	messageID string
	arrivedAt time.Time // when the batch's first change arrived
	// rateLimitedBytes is the size of the changes that count towards the node's rate limit on flapping:
	// withdrawals and re-announced names.
	rateLimitedBytes int
}

func newPendingChanges(limit int) *pendingChanges {
	return &pendingChanges{
		limit:           limit,
		ready:           make(chan struct{}, 1),
		dequeued:        make(chan struct{}, 1),
		operationByName: map[fsm.Name]nameOperation{},
		claimMessageIDs: map[string]string{},
	}
}

// announce queues the announcement of a name. It returns false if the queue is full.
func (p *pendingChanges) announce(name fsm.Name, replay bool) bool {
	return p.addName(name, func(last nameOperation, known bool) nameOperation {
		if known && !last.withdraw {
			return nameOperation{mayBeRepeated: true, wasWithdrawn: last.wasWithdrawn}
		}
		return nameOperation{mayBeRepeated: replay, wasWithdrawn: known}
	})
}

// withdraw queues the withdrawal of a name. It returns false if the queue is full.
func (p *pendingChanges) withdraw(name fsm.Name) bool {
	return p.addName(name, func(nameOperation, bool) nameOperation { return nameOperation{withdraw: true} })
}

func (p *pendingChanges) addName(name fsm.Name, next func(last nameOperation, known bool) nameOperation) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	last, known := p.operationByName[name]
	if !known {
		if len(p.arrivals) >= p.limit {
			return false
		}
		p.arrivals = append(p.arrivals, queueEntry{name: name, at: time.Now()})
	}
	p.operationByName[name] = next(last, known)
	sleep.Wake(p.ready)
	return true
}

// addClaim queues the claim of a link. It returns false if the queue is full.
func (p *pendingChanges) addClaim(linkID, messageID string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, known := p.claimMessageIDs[linkID]; !known {
		if len(p.arrivals) >= p.limit {
			return false
		}
		p.arrivals = append(p.arrivals, queueEntry{linkID: linkID, at: time.Now()})
	}
	p.claimMessageIDs[linkID] = messageID
	sleep.Wake(p.ready)
	return true
}

// takeBatch removes and returns the next proposal, or nil if nothing is queued. Announcements that
// change nothing are dropped. Claims and names are returned in their order of arrival.
func (p *pendingChanges) takeBatch(unchanged func(fsm.Name) bool) *batch {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer sleep.Wake(p.dequeued)
	next, size := &batch{}, 0
	for len(p.arrivals) > 0 && len(next.changes) < maxBatchNames {
		head := p.arrivals[0]
		if len(next.changes) == 0 {
			next.arrivedAt = head.at
		}
		if head.linkID != "" {
			if len(next.changes) > 0 {
				break
			}
			p.dropOldest()
			next.linkID, next.messageID = head.linkID, p.claimMessageIDs[head.linkID]
			delete(p.claimMessageIDs, head.linkID)
			return next
		}
		if latest := p.operationByName[head.name]; latest.withdraw || latest.wasWithdrawn || !unchanged(head.name) {
			change := &slimcppb.NameChange{Name: head.name.Proto(), Withdraw: latest.withdraw, Replay: latest.mayBeRepeated}
			bytes := proto.Size(change) + 4
			if size += bytes; size > maxBatchBytes && len(next.changes) > 0 {
				break
			}
			if latest.withdraw || latest.wasWithdrawn {
				next.rateLimitedBytes += bytes
			}
			next.changes, next.names = append(next.changes, change), append(next.names, head.name)
		}
		p.dropOldest()
		delete(p.operationByName, head.name)
	}
	if len(next.changes) == 0 {
		p.arrivals, p.operationByName = nil, map[fsm.Name]nameOperation{} // free the memory, since neither slice nor map shrinks
		return nil
	}
	return next
}

// dropOldest removes the oldest entry from the queue's order. p.mu is held.
func (p *pendingChanges) dropOldest() {
	p.arrivals[0] = queueEntry{}
	p.arrivals = p.arrivals[1:]
}
