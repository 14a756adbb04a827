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
	// maxBatchNames and maxBatchBytes bound one Announce (protocol N5).
	maxBatchNames = 1000
	maxBatchBytes = 256 << 10
	// DefaultMaxPending bounds the names and claims of one stream that wait to be
	// proposed. Beyond it the stream is not read.
	DefaultMaxPending = 100_000
)

// pending holds what a node said and what is not proposed yet: the latest
// operation per name and per link.
type pending struct {
	// ready holds a token when something was added, room one when something was
	// taken.
	ready, room chan struct{}
	most        int // names and claims

	mu       sync.Mutex
	names    map[fsm.Name]operation
	claims   map[string]string // message id by link id
	arrivals []arrival         // each name and claim once, in order of arrival
}

// operation is the latest that a node did with a name.
type operation struct {
	withdraw bool
	// needsAudit: announced by a replay only, or more than once. Its withdrawal
	// will have to be looked into (protocol N7).
	needsAudit bool
	// reversed: it was withdrawn in between, so the state must hear of it even if it
	// has the announcement.
	reversed bool
}

// arrival is a place in the order: of a claim, or else of a name.
type arrival struct {
	linkID string
	name   fsm.Name
	at     time.Time
}

// batch is one proposal: names, or a claim.
type batch struct {
	changes   []*slimcppb.NameChange
	names     []fsm.Name // of the changes, as take returns them
	linkID    string
	messageID string
	arrived   time.Time // of its first change
	// flapBytes of the changes are of withdrawals, and of names that came back.
	flapBytes int
}

func newPending(most int) *pending {
	return &pending{
		most:   most,
		ready:  make(chan struct{}, 1),
		room:   make(chan struct{}, 1),
		names:  map[fsm.Name]operation{},
		claims: map[string]string{},
	}
}

// announce notes that a node announces a name. It returns false when there is no
// room for it.
func (p *pending) announce(name fsm.Name, replay bool) bool {
	return p.addName(name, func(last operation, known bool) operation {
		if known && !last.withdraw {
			return operation{needsAudit: true, reversed: last.reversed}
		}
		return operation{needsAudit: replay, reversed: known}
	})
}

// withdraw is like announce.
func (p *pending) withdraw(name fsm.Name) bool {
	return p.addName(name, func(operation, bool) operation { return operation{withdraw: true} })
}

func (p *pending) addName(name fsm.Name, next func(last operation, known bool) operation) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	last, known := p.names[name]
	if !known {
		if len(p.arrivals) >= p.most {
			return false
		}
		p.arrivals = append(p.arrivals, arrival{name: name, at: time.Now()})
	}
	p.names[name] = next(last, known)
	sleep.Wake(p.ready)
	return true
}

// addClaim is like announce.
func (p *pending) addClaim(linkID, messageID string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, known := p.claims[linkID]; !known {
		if len(p.arrivals) >= p.most {
			return false
		}
		p.arrivals = append(p.arrivals, arrival{linkID: linkID, at: time.Now()})
	}
	p.claims[linkID] = messageID
	sleep.Wake(p.ready)
	return true
}

// take returns the next proposal, nil if nothing waits. Announcements that
// change nothing are dropped. A claim keeps its place among the names.
func (p *pending) take(unchanged func(fsm.Name) bool) *batch {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer sleep.Wake(p.room)
	next, size := &batch{}, 0
	for len(p.arrivals) > 0 && len(next.changes) < maxBatchNames {
		head := p.arrivals[0]
		if len(next.changes) == 0 {
			next.arrived = head.at
		}
		if head.linkID != "" {
			if len(next.changes) > 0 {
				break
			}
			p.drop()
			next.linkID, next.messageID = head.linkID, p.claims[head.linkID]
			delete(p.claims, head.linkID)
			return next
		}
		if latest := p.names[head.name]; latest.withdraw || latest.reversed || !unchanged(head.name) {
			change := &slimcppb.NameChange{Name: head.name.Proto(), Withdraw: latest.withdraw, Replay: latest.needsAudit}
			bytes := proto.Size(change) + 4
			if size += bytes; size > maxBatchBytes && len(next.changes) > 0 {
				break
			}
			if latest.withdraw || latest.reversed {
				next.flapBytes += bytes
			}
			next.changes, next.names = append(next.changes, change), append(next.names, head.name)
		}
		p.drop()
		delete(p.names, head.name)
	}
	if len(next.changes) == 0 {
		p.arrivals, p.names = nil, map[fsm.Name]operation{} // neither shrinks by itself
		return nil
	}
	return next
}

// drop removes the oldest arrival. p.mu is held.
func (p *pending) drop() {
	p.arrivals[0] = arrival{}
	p.arrivals = p.arrivals[1:]
}
