package routewait

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/pin"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// manyRoutes in one command are mostly those of a new link or a restarted site. So the leader is asked only about
	// those whose application calls within unaskedTime, after which it would wait for no node anyway.
	manyRoutes  = 128
	unaskedTime = 3 * time.Second
	maxUnasked  = 1 << 15
	// maxQueries bounds the open ones. Only half of them may be about names for which no message waits yet.
	maxQueries = 2048
	// maxUnrouted bounds the names that are remembered as having no route. Beyond it all are forgotten.
	maxUnrouted = 1 << 14
	// repeatAfter makes up for a query or an answer that was lost, as in an election.
	repeatAfter = 500 * time.Millisecond
)

// query is one that the leader has yet to answer.
type query struct {
	name   fsm.Name
	wire   *slimcppb.RouteQuery
	sentAt time.Time
	expiry *time.Timer
	ended  chan struct{}
	waits  map[*wait]struct{}
	// conn is the link whose message has needed it first, or nil. It counts towards that link's bound.
	conn *conn
	// service is its key in Stage.closing, if it is about a closed channel or an instance that has ended.
	service uint64
}

func (q *query) chargeTo(c *conn) {
	if q.conn == nil {
		q.conn = c
		c.keptBytes += q.bytes()
	}
}

// bytes estimates the memory of a query, which has its name twice.
func (q *query) bytes() int { return recordBytes + 2*len(q.wire.GetName()) + len(q.wire.GetChannel()) }

// NoteRoutes must see each command to the node and each notice of it, before the Node knows of them.
func (s *Stage) NoteRoutes(command *controllerpb.ConfigurationCommand) {
	routes := command.GetRoutesToSet()
	if len(routes) == 0 || command.GetReconcile() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var unasked []uint64
	for _, route := range routes {
		name, err := fsm.ParseName(route.GetName())
		if err != nil || pin.IsMarked(route.GetName()) {
			continue
		}
		hash := s.hash(name)
		delete(s.unrouted, hash)
		switch {
		case !s.isOn():
		case len(routes) < manyRoutes && len(s.queries) < maxQueries/2:
			s.askAbout(name)
		default:
			unasked = append(unasked, hash)
		}
	}
	s.markNew(unasked)
}

// markNew makes names new for unaskedTime, as far as there is room. The leader is asked only about those that call.
func (s *Stage) markNew(hashes []uint64) {
	hashes = hashes[:min(len(hashes), maxUnasked-len(s.unasked))]
	if len(hashes) == 0 {
		return
	}
	until := time.Now().Add(unaskedTime)
	for _, hash := range hashes {
		s.unasked[hash] = until
	}
	s.after(unaskedTime, func() {
		for _, hash := range hashes {
			if s.unasked[hash].Equal(until) { // Otherwise the name has been marked again.
				delete(s.unasked, hash)
			}
		}
	})
}

// isNew reports whether some node may lack the route of a name that sends a message.
//
// A name that the node lacks is new once. It may never get a route here, because of a rule or since its replies
// take another way. And what leaves a node with peers may come from one of these, whose names are not known.
func (s *Stage) isNew(name fsm.Name, leavesNode bool) bool {
	hash := s.hash(name)
	if _, isUnasked := s.unasked[hash]; isUnasked || s.newNames[hash] != nil {
		return true
	}
	mayBeOfPeer := leavesNode && s.node.HasPeers()
	return !s.unrouted[hash] && !mayBeOfPeer && s.node.Lacks(name)
}

// askAbout returns the open query about a name, or a new one.
func (s *Stage) askAbout(name fsm.Name) *query {
	hash := s.hash(name)
	if s.newNames[hash] == nil {
		s.newNames[hash] = s.ask(name, nil)
	}
	return s.newNames[hash]
}

// ask opens a query about a name, and about a channel at that name's node unless that is nil.
func (s *Stage) ask(name fsm.Name, channel []byte) *query {
	s.lastID++
	q := &query{
		name: name, wire: &slimcppb.RouteQuery{Id: s.lastID, Name: encode(name), Channel: channel},
		ended: make(chan struct{}), waits: map[*wait]struct{}{},
	}
	q.expiry = s.after(maxWait, func() { s.endQuery(q.wire.GetId(), false) })
	s.queries[s.lastID] = q
	sleep.Wake(s.asked)
	return q
}

func encode(name fsm.Name) []byte {
	encoded, _ := proto.Marshal(name.Wire()) // ParseName has checked the texts.
	return encoded
}

// after calls a function with the lock held.
func (s *Stage) after(delay time.Duration, do func()) *time.Timer {
	return time.AfterFunc(delay, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		do()
	})
}

// TakeAnswers releases the messages that wait for them.
func (s *Stage) TakeAnswers(answers *slimcppb.RouteAnswers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range answers.GetConfirmed() {
		s.endQuery(id, true)
	}
	for _, id := range answers.GetGivenUp() {
		s.endQuery(id, false)
	}
}

func (s *Stage) endQuery(id uint64, confirmed bool) {
	q, open := s.queries[id]
	if !open {
		return
	}
	delete(s.queries, id)
	q.expiry.Stop()
	close(q.ended)
	if q.conn != nil {
		q.conn.keptBytes -= q.bytes()
	}
	for w := range q.waits {
		w.queries = slices.DeleteFunc(w.queries, func(other *query) bool { return other == q })
		if w.hasExpired = w.hasExpired || !confirmed; len(w.queries) == 0 {
			s.release(w)
		}
	}
	s.forgetClosing(q)
	hash := s.hash(q.name)
	if s.newNames[hash] != q {
		return
	}
	delete(s.newNames, hash)
	delete(s.unasked, hash)
	if q.conn != nil && s.node.Lacks(q.name) {
		if len(s.unrouted) == maxUnrouted {
			clear(s.unrouted)
		}
		s.unrouted[hash] = true
	}
}

func (s *Stage) endQueries() {
	for id := range s.queries {
		s.endQuery(id, false)
	}
}

func (s *Stage) awaitedQueries() (awaited []*query) {
	for _, q := range s.queries {
		if len(q.waits) > 0 {
			awaited = append(awaited, q)
		}
	}
	return awaited
}

// Serve sends queries until the context ends. It is for a stream whose replica has promised answers.
func (s *Stage) Serve(ctx context.Context, send func(*slimcppb.RouteQueries)) {
	s.countServing(1)
	defer s.countServing(-1)
	for ctx.Err() == nil {
		due, next := s.takeDue()
		if len(due) > 0 {
			send(&slimcppb.RouteQueries{Queries: due})
			continue
		}
		var repetition <-chan time.Time
		if !next.IsZero() {
			repetition = time.After(time.Until(next))
		}
		select {
		case <-ctx.Done():
		case <-s.asked:
		case <-repetition:
		}
	}
}

func (s *Stage) countServing(change int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.serving += change
	s.servedAt = time.Now()
}

// takeDue returns the queries of one note. If there are none, it returns when the first is due, or zero.
func (s *Stage) takeDue() (due []*slimcppb.RouteQuery, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, room := time.Now(), note.MaxQueryBytes
	for _, q := range s.queries {
		if at := q.sentAt.Add(repeatAfter); at.After(now) {
			if next.IsZero() || at.Before(next) {
				next = at
			}
			continue
		}
		if room -= 1 + protowire.SizeBytes(proto.Size(q.wire)); room < 0 {
			break
		}
		q.sentAt, due = now, append(due, q.wire)
	}
	return due, next
}
