package ledger

import (
	"math/rand/v2"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// maxRequests bounds those that the node has yet to answer. A first command has 32 parts.
const maxRequests = 128

// Ledger is for one stream of a node. Its methods may be called by any goroutine, and never wait.
type Ledger struct {
	// seed is random, so that nobody can choose names with equal hashes.
	seed uint64

	mu sync.Mutex
	// requests are those that the node has yet to answer, the oldest first.
	requests []*request
	// routes is nil while only the node's list can tell them, and so is names.
	routes *routeTable
	names  *nameSet
	// lastNames is names, or what that was last together with all that has been announced since.
	lastNames *nameSet
	// lastRoutes is routes, or the last list together with all that has been acknowledged since. It is nil until a list.
	lastRoutes *routeTable
	// hasPeers says that some list of connections has had one.
	hasPeers bool
	refused  refusals
	pins     pins
	journal  journal
	loss     loss
	// resumed says that the present stream to a replica has begun without a repetition of the names.
	resumed bool
}

// request is a message to the node. One field beside the id is set.
type request struct {
	id      string
	command *command
	list    *list
	recall  *slimcppb.RecallRequest
}

// list gathers a route list. Its routes are in doubt, or its names nil, if something has happened that the list
// may or may not show.
type list struct {
	routes  *routeTable
	inDoubt bool
	names   *nameSet
	// noticed is what the node has said of its names since the request.
	noticed []change
	// unread counts the chunks that have come, less those that ReadChunk has understood.
	unread int
}

// New returns a ledger that knows nothing until a route list has passed.
func New() *Ledger {
	seed := rand.Uint64()
	return &Ledger{seed: seed, lastNames: newNameSet(), refused: refusals{routes: map[route]struct{}{}}, pins: pins{newRouteTable(seed)}}
}

// Sending must see each message to the node, in their order. It takes a request for a recall out.
func (l *Ledger) Sending(m *controllerpb.ControlMessage) {
	r := &request{id: m.GetMessageId()}
	switch payload := m.GetPayload().(type) {
	case *controllerpb.ControlMessage_ConfigCommand:
		r.command = commandOf(payload.ConfigCommand)
	case *controllerpb.ControlMessage_RouteListRequest:
		r.list = &list{routes: newRouteTable(l.seed), names: newNameSet()}
	case *controllerpb.ControlMessage_ConnectionListRequest:
		if r.recall = note.OfList(payload.ConnectionListRequest).GetRecallRequest(); r.recall == nil {
			return
		}
		payload.ConnectionListRequest.Reset()
	default:
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.requests) == maxRequests {
		l.requests = slices.Delete(l.requests, 0, 1)
		l.doubtRoutes()
	}
	l.requests = append(l.requests, r)
	l.expireLoss()
	l.noteSets(r.command)
}

// ReadChunk must see each chunk of a route list before anything is taken out of it.
func (l *Ledger) ReadChunk(chunk brief.Chunk) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := l.find(chunk.RequestID)
	if at < 0 || l.requests[at].list == nil {
		return
	}
	list := l.requests[at].list
	overLink := func(name, linkID []byte, connection uint64) {
		if !list.routes.addListed(name, linkID, connection) {
			list.inDoubt = true
		}
	}
	served := func(encoded []byte) {
		wire := &dataplanepb.Name{}
		if list.names == nil || proto.Unmarshal(encoded, wire) != nil {
			return
		}
		if name, ok := encode(wire); ok && !list.names.add(name) {
			list.names = nil
		}
	}
	if chunk.WalkRoutes(overLink, served) {
		list.unread--
	}
}

// Answered must see each message of the node. It adds the recall to a list of connections, if one was asked for.
func (l *Ledger) Answered(m *controllerpb.ControlMessage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch payload := m.GetPayload().(type) {
	case *controllerpb.ControlMessage_ConfigCommandAck:
		l.acknowledged(payload.ConfigCommandAck)
	case *controllerpb.ControlMessage_RouteListResponse:
		l.listed(payload.RouteListResponse)
	case *controllerpb.ControlMessage_ConnectionListResponse:
		chunk := payload.ConnectionListResponse
		l.hasPeers = l.hasPeers || slices.ContainsFunc(chunk.GetEntries(), isPeer)
		if l.routes != nil && !l.routes.hasConnections(chunk.GetEntries()) {
			l.routes = nil
		}
		if chunk.GetDone() {
			if r := l.take(chunk.GetOriginalMessageId()); r != nil && r.recall != nil {
				recall := &slimcppb.Recall{Routes: l.routes.recall(r.recall, &l.refused), Resumed: l.resumed, Pins: l.pins.recall(r.recall)}
				note.Attach(chunk, &slimcppb.SidecarNote{Recall: recall})
			}
		}
	}
}

func (l *Ledger) find(id string) int {
	return slices.IndexFunc(l.requests, func(r *request) bool { return r.id == id })
}

// take returns the request that an answer ends, or nil. A node answers in order, so the requests before it
// will never be answered, and what became of a command among them is not known.
func (l *Ledger) take(id string) *request {
	at := l.find(id)
	if at < 0 {
		return nil
	}
	answered := l.requests[at]
	if slices.ContainsFunc(l.requests[:at], func(r *request) bool { return r.command != nil }) {
		l.routes = nil // A list that was asked for after that command shows its effect.
	}
	l.requests = slices.Delete(l.requests, 0, at+1)
	return answered
}

func (l *Ledger) acknowledged(ack *controllerpb.ConfigurationCommandAck) {
	r := l.take(ack.GetOriginalMessageId())
	if r == nil || r.command == nil {
		l.doubtRoutes()
		return
	}
	l.refused.apply(r.command, ack)
	l.pins.apply(r.command.sets)
	if l.lastRoutes != nil && !l.lastRoutes.apply(r.command, ack) {
		l.routes = nil // The lists under way were asked for later, and will tell.
	}
}

// listed counts a chunk. After the last one the list replaces what the ledger had.
func (l *Ledger) listed(chunk *controllerpb.RouteListResponse) {
	at := l.find(chunk.GetOriginalMessageId())
	if at < 0 || l.requests[at].list == nil {
		return
	}
	list := l.requests[at].list
	if list.unread++; !chunk.GetDone() {
		return
	}
	l.take(chunk.GetOriginalMessageId())
	if list.unread > 0 {
		return
	}
	l.noteSurvivors(list.routes)
	l.pins.keepListed(list.routes)
	l.routes, l.lastRoutes = nil, list.routes
	if !list.inDoubt {
		l.refused.keepHeld(list.routes)
		l.routes = list.routes
	}
	if list.names != nil && list.names.catchUp(list.noticed) {
		l.names, l.lastNames = list.names, list.names
	}
}

// doubtRoutes is for an event that the lists under way may have missed too.
func (l *Ledger) doubtRoutes() {
	l.routes = nil
	for list := range l.lists {
		list.inDoubt = true
	}
}

func (l *Ledger) lists(yield func(*list) bool) {
	for _, r := range l.requests {
		if r.list != nil && !yield(r.list) {
			return
		}
	}
}

// encode returns the bytes by which the cluster knows a name. It is false for one that the cluster skips.
func encode(wire *dataplanepb.Name) (string, bool) {
	name, err := fsm.ParseName(wire)
	if err != nil {
		return "", false
	}
	encoded, err := proto.Marshal(name.Wire())
	return string(encoded), err == nil
}
