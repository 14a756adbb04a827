package raftnet

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/cluster/internal/datadir"
	"github.com/slim-cp/slim-cp/cluster/internal/errs"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// maxTermAhead is how far a term may be above this replica's own: at two elections
	// a second it is reached in 68 years. The library believes any term, counts up from
	// it, and has no larger one behind the largest.
	maxTermAhead = 1 << 32
	// maxIndexAhead is how far an index may be above this replica's own last one.
	maxIndexAhead = 1 << 40
	// maxSnapshotBytes bounds what a leader may announce as a snapshot.
	maxSnapshotBytes = 64 << 30
	// refusalShown is how long a refused request is shown in the cluster's status.
	refusalShown = time.Hour
)

var (
	// errFenced: this replica takes no part in Raft any more.
	errFenced = errors.New("replica is fenced: it takes no part in Raft")
	// errNotMember: who speaks Raft is no member, and this replica has a leader.
	errNotMember = errors.New("caller is not a member of this cluster")
	// errOutOfRange: a term or an index that cannot be.
	errOutOfRange = errors.New("term or index out of range")
	// errMisnamed: a request or an answer in the name of another replica.
	errMisnamed = errors.New("replica speaks in the name of another one")
)

// GateOptions are what a gate needs of its replica.
type GateOptions struct {
	Advertise string
	Heartbeat time.Duration // how long a leader counts as heard
	Store     *fsm.Store
	Dir       *datadir.Dir
	Done      <-chan struct{} // closed when the replica stops
	// TellWentBack has a replica that has lost entries leave Raft. It must not block.
	TellWentBack func(id, reason string, must uint64)
	Logger       hclog.Logger
}

// Gate stands between the port and the Raft library. It says which requests and
// answers the library gets to see: the library itself believes whoever connects.
//
// Every request of every caller passes judgeRequest, and every answer judgeAnswer, on
// the goroutine of its connection, before the library has seen any of it. What else
// has to be judged before that belongs there, too.
type Gate struct {
	GateOptions
	// started is closed when the library runs: before that there is nothing to
	// compare with.
	started chan struct{}
	raft    *raft.Raft // set before started is closed

	confirmed confirmedLogs
	leaderLog leaderLog
	outdated  outdatedReplicas

	mu      sync.Mutex
	refused refusal
}

// refusal is the last request that was out of range.
type refusal struct {
	text  string
	at    time.Time
	count uint64
}

// NewGate returns a gate that holds everything back until Start: the library is made with its transport.
func NewGate(options GateOptions) *Gate {
	return &Gate{GateOptions: options, started: make(chan struct{})}
}

// Start says that the library runs.
func (g *Gate) Start(library *raft.Raft) {
	g.raft = library
	close(g.started)
}

// Started reports whether the library runs, so that there is a configuration and a
// network to look into.
func (g *Gate) Started() bool {
	select {
	case <-g.started:
		return true
	default:
		return false
	}
}

// Servers returns Raft's latest configuration, nothing before the library runs.
func (g *Gate) Servers() []raft.Server {
	if !g.Started() {
		return nil
	}
	return g.raft.GetConfiguration().Configuration().Servers
}

// InConfiguration reports whether the library runs and has a member of that id.
func (g *Gate) InConfiguration(id string) bool {
	_, ok := ServerOf(g.Servers(), id)
	return ok
}

// LastIndex is the index of the last entry of this replica's log.
func (g *Gate) LastIndex() uint64 {
	if g.Started() {
		return g.raft.LastIndex()
	}
	return g.Dir.StartIndex // nothing is appended before the gate is open
}

// judgeRequest decides on a request by the id that its caller said in its hello. It
// may change the request. An error refuses it; an answer that is not nil is sent
// instead of the library's.
func (g *Gate) judgeRequest(caller string, command any) (answer any, err error) {
	select {
	case <-g.started:
	case <-g.Done:
		return nil, errs.ErrShutdown
	}
	if g.Dir.Fenced() != "" {
		return nil, errFenced
	}
	if g.Store.View().ReplicaRemoved(caller) {
		return nil, fmt.Errorf("%w: %s", peer.ErrRemoved, caller)
	}
	if err := named(caller, command); err != nil {
		return nil, err
	}
	if err := g.inRange(command); err != nil {
		g.note(caller, err)
		return nil, err
	}
	answer, err = g.maySend(caller, command)
	if answer != nil || err != nil {
		return answer, err
	}
	if err := g.keepsCommitted(caller, command); err != nil {
		return nil, err
	}
	if request, ok := command.(*raft.AppendEntriesRequest); ok && request.Term >= g.raft.CurrentTerm() {
		g.leaderLog.note(caller, request.LeaderCommitIndex)
	}
	if request, ok := command.(*raft.InstallSnapshotRequest); ok && request.Term >= g.raft.CurrentTerm() {
		g.leaderLog.noteSnapshot(request.LastLogIndex)
	}
	return nil, nil
}

// named checks that a request bears its caller's id, and puts the id in the place of
// the address: by that the library remembers whom it voted for, and who leads.
func named(caller string, command any) error {
	header := headerOf(command)
	if header == nil || string(header.ID) != caller {
		return fmt.Errorf("%w: a request of %s", errMisnamed, caller)
	}
	header.Addr = header.ID // the library looks at the older fields only where this is empty
	return nil
}

// headerOf returns the header of a request, nil of anything else.
func headerOf(command any) *raft.RPCHeader {
	switch request := command.(type) {
	case *raft.AppendEntriesRequest:
		return &request.RPCHeader
	case *raft.RequestVoteRequest:
		return &request.RPCHeader
	case *raft.RequestPreVoteRequest:
		return &request.RPCHeader
	case *raft.InstallSnapshotRequest:
		return &request.RPCHeader
	case *raft.TimeoutNowRequest:
		return &request.RPCHeader
	}
	return nil
}

// inRange refuses terms and indexes that no replica of this cluster can have.
func (g *Gate) inRange(command any) error {
	terms, indexes := []uint64{}, []uint64{}
	switch request := command.(type) {
	case *raft.AppendEntriesRequest:
		if err := ordered(request); err != nil {
			return err
		}
		terms = append(terms, request.Term, request.PrevLogTerm)
		indexes = append(indexes, request.PrevLogEntry, request.LeaderCommitIndex)
		if last := len(request.Entries) - 1; last >= 0 {
			indexes = append(indexes, request.Entries[last].Index)
		}
	case *raft.RequestVoteRequest:
		terms = append(terms, request.Term, request.LastLogTerm)
		indexes = append(indexes, request.LastLogIndex)
	case *raft.RequestPreVoteRequest:
		terms = append(terms, request.Term, request.LastLogTerm)
		indexes = append(indexes, request.LastLogIndex)
	case *raft.InstallSnapshotRequest:
		if request.LastLogTerm > request.Term {
			return fmt.Errorf("%w: a snapshot of term %d in term %d", errOutOfRange, request.LastLogTerm, request.Term)
		}
		if request.Size < 0 || request.Size > maxSnapshotBytes {
			return fmt.Errorf("%w: a snapshot of %d bytes", errOutOfRange, request.Size)
		}
		terms = append(terms, request.Term)
		indexes = append(indexes, request.LastLogIndex, request.ConfigurationIndex)
	}
	for _, term := range terms {
		if err := g.termInRange(term); err != nil {
			return err
		}
	}
	last := g.raft.LastIndex()
	for _, index := range indexes {
		if index > last+maxIndexAhead {
			return fmt.Errorf("%w: index %d, the last one here is %d", errOutOfRange, index, last)
		}
	}
	return nil
}

func (g *Gate) termInRange(term uint64) error {
	if own := g.raft.CurrentTerm(); term > own+maxTermAhead {
		return fmt.Errorf("%w: term %d, the one here is %d", errOutOfRange, term, own)
	}
	return nil
}

// ordered checks that entries follow each other. The library stores what it gets: an
// entry behind a gap ends it when it is committed.
func ordered(request *raft.AppendEntriesRequest) error {
	term := request.PrevLogTerm
	for i, entry := range request.Entries {
		if entry == nil {
			return fmt.Errorf("%w: entry %d is missing", errOutOfRange, i)
		}
		if want := request.PrevLogEntry + 1 + uint64(i); entry.Index != want {
			return fmt.Errorf("%w: entry %d has index %d, not %d", errOutOfRange, i, entry.Index, want)
		}
		if entry.Term < term || entry.Term > request.Term {
			return fmt.Errorf("%w: entry %d of term %d, behind one of term %d, in term %d", errOutOfRange, entry.Index, entry.Term, term, request.Term)
		}
		term = entry.Term
	}
	return nil
}

// maySend decides whether a caller may send a request. A member of the latest
// configuration may; only the leader may have this replica stand for election. One
// that is no member is followed, and voted for, by a replica that neither leads nor
// hears a leader: it may have been away while the members changed. Raft's safety does
// not rest on the receiver's configuration.
func (g *Gate) maySend(caller string, command any) (answer any, err error) {
	servers := g.raft.GetConfiguration().Configuration().Servers
	_, known := ServerOf(servers, caller)
	_, leader := g.raft.LeaderWithID()
	switch request := command.(type) {
	case *raft.TimeoutNowRequest:
		if !known || string(leader) != caller {
			return nil, fmt.Errorf("%w: %s does not lead", errNotMember, caller)
		}
	case *raft.AppendEntriesRequest, *raft.InstallSnapshotRequest:
		// Without a configuration this replica is joining the caller's cluster, which
		// the hello has shown.
		if !known && len(servers) > 0 && g.led(caller) {
			return nil, fmt.Errorf("%w: %s", errNotMember, caller)
		}
	case *raft.RequestVoteRequest:
		switch {
		case len(servers) == 0 || !known && g.led(caller):
			return nil, fmt.Errorf("%w: %s", errNotMember, caller)
		case !known:
			request.ID = nil // the library would look for it in its configuration
		}
	case *raft.RequestPreVoteRequest:
		switch {
		case len(servers) == 0 || !known && g.led(caller):
			return nil, fmt.Errorf("%w: %s", errNotMember, caller)
		case !known:
			return g.preVote(request), nil
		}
	}
	return nil, nil
}

// led reports whether this replica leads, or has heard of late from a leader other
// than the caller. That it gave its vote is no contact with a leader, though the
// library counts it as one.
func (g *Gate) led(caller string) bool {
	r := g.raft
	if r.State() == raft.Leader {
		return true
	}
	_, leader := r.LeaderWithID()
	return leader != "" && string(leader) != caller && time.Since(r.LastContact()) < g.Heartbeat
}

// preVote answers a candidate that is not in this replica's configuration, as the
// library answers one that is.
func (g *Gate) preVote(request *raft.RequestPreVoteRequest) *raft.RequestPreVoteResponse {
	lastIndex, lastTerm := g.LastEntry()
	term := g.raft.CurrentTerm()
	newer := request.LastLogTerm > lastTerm || request.LastLogTerm == lastTerm && request.LastLogIndex >= lastIndex
	return &raft.RequestPreVoteResponse{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(g.Dir.ReplicaID()), Addr: []byte(g.Advertise),
		},
		Term: max(term, request.Term), Granted: request.Term >= term && newer,
	}
}

// number reads one of the library's figures; 0 if it is not there.
func number(stats map[string]string, key string) uint64 {
	value, _ := strconv.ParseUint(stats[key], 10, 64)
	return value
}

// judgeAnswer decides whether the library may believe the answer of a replica that
// it asked.
func (g *Gate) judgeAnswer(id raft.ServerID, answer any, term uint64) error {
	select {
	case <-g.started:
	case <-g.Done:
		return errs.ErrShutdown
	}
	if header, ok := answer.(raft.WithRPCHeader); ok {
		if said := header.GetRPCHeader().ID; len(said) > 0 && raft.ServerID(said) != id {
			return fmt.Errorf("%w: %s answers for %s", errMisnamed, peer.Shorten(string(said)), id)
		}
	}
	if err := g.termInRange(term); err != nil {
		g.note(string(id), err)
		return err
	}
	return nil
}

// note keeps what was out of range for the cluster's status.
func (g *Gate) note(caller string, err error) {
	if fresh, count := g.setAlarm(fmt.Sprintf("refused a message of %s: %v", caller, err)); fresh {
		g.Logger.Error("refused a message that no member can send: check who can reach the cluster port", "caller", caller, "reason", err, "refused", count)
	}
}

// setAlarm keeps a text for the cluster's status. It is fresh if there was none within a
// minute.
func (g *Gate) setAlarm(text string) (fresh bool, count uint64) {
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	fresh = now.Sub(g.refused.at) > time.Minute
	g.refused = refusal{text: text, at: now, count: g.refused.count + 1}
	return fresh, g.refused.count
}

// Alarm says what was refused within the hour that no replica can send; empty: nothing.
func (g *Gate) Alarm() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.refused.count > 0 && time.Since(g.refused.at) < refusalShown {
		return g.refused.text
	}
	return ""
}

// ServerOf finds a member in a configuration.
func ServerOf(servers []raft.Server, id string) (raft.Server, bool) {
	for _, server := range servers {
		if string(server.ID) == id {
			return server, true
		}
	}
	return raft.Server{}, false
}
