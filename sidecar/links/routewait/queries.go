package routewait

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

const (
	// From manyRoutes routes in one command on, as after a new link or a restarted site, the leader is
	// not queried about each name at once. It is queried only about a name that sends a request within
	// lazyQueryWindow. After that time the leader would not wait for any node's routes anyway.
	manyRoutes      = 128
	lazyQueryWindow = 3 * time.Second
	maxLazyNames    = 1 << 15
	// maxQueries bounds the open queries to the leader. Queries for which no message waits yet are
	// opened only below half of this limit.
	maxQueries = 2048
	// maxUnrouted bounds the names that are remembered as having no route. At the limit the set is cleared.
	maxUnrouted = 1 << 14
	// queryResendInterval is when an unanswered query is sent again, in case it or its answer was lost,
	// as in an election.
	queryResendInterval = 500 * time.Millisecond
)

// query asks the leader whether a name's routes are set on all nodes, or are gone. It exists until it
// is answered or times out.
type query struct {
	name    fsm.Name
	encoded *slimcppb.RouteQuery
	sentAt  time.Time
	expiry  *time.Timer
	ended   chan struct{}
	// waitingMessages is in the order of arrival, which is also that of the release.
	waitingMessages []*delayedMessage
	// isForFirstRoutes is true if the node has been without a route for the name. Only then does a
	// restored session wait.
	isForFirstRoutes bool
	// chargedTo is the link whose message first needed the query, or nil. The query's memory counts
	// towards that link's limit.
	chargedTo *conn
	// serviceHash is the query's key in Delayer.removalQueries, if it is about a closed channel or an
	// ended instance.
	serviceHash uint64
}

// lazyName is a name that may still lack routes, and has no query yet.
type lazyName struct {
	until time.Time
	// isForFirstRoutes is passed on to the name's query.
	isForFirstRoutes bool
}

func (q *query) chargeTo(c *conn) {
	if q.chargedTo == nil {
		q.chargedTo = c
		c.chargedBytes += q.bytes()
	}
}

// bytes estimates the memory of a query, which stores its name twice.
func (q *query) bytes() int {
	return structOverheadBytes + 2*len(q.encoded.GetName()) + len(q.encoded.GetChannel())
}

// ObserveRoutes records that the names which a command routes, or the node announces, may still lack
// routes on other nodes. Call it for each command and announcement, before the ledger behind Node is
// updated.
func (s *Delayer) ObserveRoutes(command *controllerpb.ConfigurationCommand) {
	routes := command.GetRoutesToSet()
	if len(routes) == 0 || command.GetReconcile() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var lazy []fsm.Name
	for _, route := range routes {
		name, err := fsm.ParseName(route.GetName())
		if err != nil || fsm.IsPinnedName(route.GetName()) || name.ID == fsm.TemporaryID {
			continue
		}
		delete(s.unroutedNameHashes, s.hash(name))
		switch {
		case !s.isActive():
		case len(routes) < manyRoutes && len(s.queries) < maxQueries/2:
			s.findOrOpenQuery(name)
		default:
			lazy = append(lazy, name)
		}
	}
	if len(lazy) > 0 {
		s.markLazilyQueried(lazy, s.node.LacksName)
	}
}

// markLazilyQueried records, for lazyQueryWindow, that these names may still lack routes; at most
// maxLazyNames are recorded. The leader is queried about such a name only if it sends a request.
func (s *Delayer) markLazilyQueried(names []fsm.Name, isWithoutRoute func(fsm.Name) bool) {
	names = names[:min(len(names), maxLazyNames-len(s.lazyByNameHash))]
	if len(names) == 0 {
		return
	}
	until, hashes := time.Now().Add(lazyQueryWindow), make([]uint64, len(names))
	for i, name := range names {
		hash := s.hash(name)
		s.lazyByNameHash[hash] = lazyName{until: until, isForFirstRoutes: s.lazyByNameHash[hash].isForFirstRoutes || isWithoutRoute(name)}
		hashes[i] = hash
	}
	s.afterWithLock(lazyQueryWindow, func() {
		for _, hash := range hashes {
			if s.lazyByNameHash[hash].until.Equal(until) { // Keep the name if a later call has extended its time.
				delete(s.lazyByNameHash, hash)
			}
		}
	})
}

// mayLackRoutes reports whether some node may still lack the route to a name that sends a message.
//
// For a name that this node has no route for, it is true only until one query has ended. Such a name
// may never get a route here, because of a rule or since its replies take another path. It is false if
// that name's message comes out of a node with peers: the name may belong to a peer, whose names the
// sidecar does not know.
func (s *Delayer) mayLackRoutes(name fsm.Name, leavesNode bool) bool {
	hash := s.hash(name)
	if _, isLazy := s.lazyByNameHash[hash]; isLazy || s.queryByNameHash[hash] != nil {
		return true
	}
	mayBeOfPeer := leavesNode && s.node.HasPeers()
	return !s.unroutedNameHashes[hash] && !mayBeOfPeer && s.node.LacksName(name)
}

// findOrOpenQuery returns the open query about a name, and opens one if there is none.
func (s *Delayer) findOrOpenQuery(name fsm.Name) *query {
	hash := s.hash(name)
	if s.queryByNameHash[hash] == nil {
		q := s.openQuery(name, nil)
		q.isForFirstRoutes = s.lazyByNameHash[hash].isForFirstRoutes || s.node.LacksName(name)
		s.queryByNameHash[hash] = q
	}
	return s.queryByNameHash[hash]
}

// openQuery opens a query whether a name's routes are set. If channel is not nil, it asks instead about
// that channel, as announced by the name's node.
func (s *Delayer) openQuery(name fsm.Name, channel []byte) *query {
	s.lastQueryID++
	q := &query{
		name: name, encoded: &slimcppb.RouteQuery{Id: s.lastQueryID, Name: encodeName(name), Channel: channel},
		ended: make(chan struct{}),
	}
	q.expiry = s.afterWithLock(maxWait, func() { s.endQuery(q.encoded.GetId(), false) })
	s.queries[s.lastQueryID] = q
	sleep.Wake(s.queryOpened)
	return q
}

func encodeName(name fsm.Name) []byte {
	encoded, _ := proto.Marshal(name.Wire()) // Marshal cannot fail, since fsm.ParseName has validated the name's texts.
	return encoded
}

// afterWithLock calls do after a delay, with s.mu held.
func (s *Delayer) afterWithLock(delay time.Duration, do func()) *time.Timer {
	return time.AfterFunc(delay, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		do()
	})
}

// HandleAnswers ends the queries for which the leader has confirmed the routes, or has stopped waiting
// for them. It releases the messages that waited for those queries.
func (s *Delayer) HandleAnswers(answers *slimcppb.RouteAnswers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range answers.GetConfirmed() {
		s.endQuery(id, true)
	}
	for _, id := range answers.GetGivenUp() {
		s.endQuery(id, false)
	}
}

func (s *Delayer) endQuery(id uint64, confirmed bool) {
	q, open := s.queries[id]
	if !open {
		return
	}
	delete(s.queries, id)
	q.expiry.Stop()
	close(q.ended)
	if q.chargedTo != nil {
		q.chargedTo.chargedBytes -= q.bytes()
	}
	for _, w := range q.waitingMessages {
		w.queries = slices.DeleteFunc(w.queries, func(other *query) bool { return other == q })
		if w.routesUnconfirmed = w.routesUnconfirmed || !confirmed; len(w.queries) == 0 {
			s.release(w)
		}
	}
	s.forgetRemovalQuery(q)
	hash := s.hash(q.name)
	if s.queryByNameHash[hash] != q {
		return
	}
	delete(s.queryByNameHash, hash)
	delete(s.lazyByNameHash, hash)
	if q.chargedTo != nil && s.node.LacksName(q.name) {
		if len(s.unroutedNameHashes) == maxUnrouted {
			clear(s.unroutedNameHashes)
		}
		s.unroutedNameHashes[hash] = true
	}
}

func (s *Delayer) endQueries() {
	for id := range s.queries {
		s.endQuery(id, false)
	}
}

func (s *Delayer) awaitedQueries() (awaited []*query) {
	for _, q := range s.queries {
		if len(q.waitingMessages) > 0 {
			awaited = append(awaited, q)
		}
	}
	return awaited
}

// SendQueries passes the queries for the leader to send, until the context ends. Call it for a stream
// whose replica has promised to answer them.
func (s *Delayer) SendQueries(ctx context.Context, send func(*slimcppb.RouteQueries)) {
	s.addActiveSenders(1)
	defer s.addActiveSenders(-1)
	for ctx.Err() == nil {
		due, next := s.nextDueQueries()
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
		case <-s.queryOpened:
		case <-repetition:
		}
	}
}

func (s *Delayer) addActiveSenders(change int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.activeSenders += change
	s.sendersChangedAt = time.Now()
}

// nextDueQueries returns as many due queries as fit into one note, and records them as sent. If none is
// due, next is when the first will be, or zero.
func (s *Delayer) nextDueQueries() (due []*slimcppb.RouteQuery, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, remaining := time.Now(), note.MaxQueryBytes
	for _, q := range s.queries {
		if at := q.sentAt.Add(queryResendInterval); at.After(now) {
			if next.IsZero() || at.Before(next) {
				next = at
			}
			continue
		}
		if remaining -= 1 + protowire.SizeBytes(proto.Size(q.encoded)); remaining < 0 {
			break
		}
		q.sentAt, due = now, append(due, q.encoded)
	}
	return due, next
}
