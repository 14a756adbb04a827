package siblings

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

const (
	// confirmAfter is the pause between two readings that must show the same fault.
	confirmAfter = 3 * time.Second
	// listsAtOnce bounds the lists of one group that are under way.
	listsAtOnce = 4
)

// outcome is what a look leaves for the next one.
type outcome struct {
	sums  map[string]*balance
	index uint64 // of the state by which they were judged
	// differs: a node has not heard exactly what its siblings offer, which need not lose a message.
	differs bool
	// reported: the group has a finding, or had one that could not be ended.
	reported bool
	// incomplete: a node did not answer, or the log did not take the finding.
	incomplete bool
	// fingerprint stands for the sums whose names were judged; 0: none were. The same sums need
	// no second reading.
	fingerprint uint64
}

// look is one look at a group.
type look struct {
	Options
	seed  uint64
	group string
	// view is the state at the start. The look asks its sessions, so a node that has restarted since
	// does not answer.
	view *fsm.View

	mu         sync.Mutex // guards what the answers to one round of requests write
	incomplete bool
	skipped    map[fsm.Name]bool // names that changed during the look, and were not judged
}

// run compares sums, reads names where they differ, and reports what two readings show.
func (l *look) run(ctx context.Context, last outcome) outcome {
	l.view, l.skipped = l.Store.View(), map[fsm.Name]bool{}
	result := outcome{sums: map[string]*balance{}, index: l.view.Index(), fingerprint: uint64(l.view.ActiveSchema())} // a new schema may store the finding
	// A digest keeps the routes over links out of the answer.
	call := southbound.Call{ListRoutes: true, Brief: true, Digest: &slimcppb.DigestRequest{}, PeerSeed: l.seed}
	l.ask(ctx, l.connected(), call, func(id string, answer southbound.Answer) {
		if answer.PeerSums != nil { // an older replica sends none
			result.sums[id] = balanceOf(l.seed, l.group, id, answer.PeerSums)
			result.fingerprint += result.sums[id].offered + l.seed*result.sums[id].heard
		}
	})
	suspects := unbalanced(result.sums)
	result.differs = len(suspects) > 0
	if result.differs && result.fingerprint == last.fingerprint {
		result.index, result.reported, result.incomplete = last.index, last.reported, l.incomplete
		return result
	}
	nodes := slices.Sorted(maps.Keys(result.sums))
	found := l.read(ctx, nodes, suspects, nil)
	if len(found) > 0 {
		sleep.For(ctx, confirmAfter) // If that is cut short, no node is asked and nothing is confirmed.
		found = l.read(ctx, nodes, slices.Sorted(maps.Keys(found)), found)
	}
	result.reported = l.report(ctx, found)
	if result.incomplete = l.incomplete; l.incomplete || len(l.skipped) > 0 || l.someoneAway() {
		result.fingerprint = 0
	}
	return result
}

// someoneAway reports whether a node without a session is present or holds a link. The same lists
// mean something else once it has departed, and its links have gone.
func (l *look) someoneAway() bool {
	return l.view.AnyMember(l.group, func(node *fsm.Node) bool {
		away := !node.Connected() && node.State == fsm.NodePresent
		for link := range l.view.LinksOf(node.ID) {
			away = away || !node.Connected() && !link.Gone
		}
		return away
	})
}

// connected returns the group's nodes that have a session and are not leaving.
func (l *look) connected() []string { return slices.Collect(l.view.ConnectedMembers(l.group)) }

// ask sends some nodes a request, and hands their answers to take, one at a time.
func (l *look) ask(ctx context.Context, ids []string, call southbound.Call, take func(id string, answer southbound.Answer)) {
	var asking errgroup.Group
	asking.SetLimit(listsAtOnce)
	for _, id := range ids {
		asking.Go(func() error {
			if call.ListRoutes && call.Digest == nil {
				leave := l.AwaitRoom(ctx, l.group) // If the context ends, askOne gives up too.
				defer leave()
			}
			answer, ok := l.askOne(ctx, id, call)
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.incomplete = l.incomplete || !ok; ok {
				take(id, answer)
			}
			return nil
		})
	}
	_ = asking.Wait() // none fails
}

func (l *look) askOne(ctx context.Context, id string, call southbound.Call) (southbound.Answer, bool) {
	node, _ := l.view.Node(id)
	if node.Silent || ctx.Err() != nil {
		return southbound.Answer{}, false
	}
	session, _ := node.CommandSession()
	call.NodeID, call.Session, call.Term, call.Timeout = id, session.Name, l.Term, southbound.SilentAfter
	answers := make(chan southbound.Answer, 1)
	l.Call(call, func(answer southbound.Answer) { answers <- answer })
	select {
	case answer := <-answers:
		return answer, answer.Err == nil
	case <-ctx.Done():
		return southbound.Answer{}, false
	}
}

// read returns the faults of the suspects by node. With the faults of an earlier reading, it returns
// only those that are there still.
func (l *look) read(ctx context.Context, nodes, suspects []string, earlier map[string]*faults) map[string]*faults {
	if len(suspects) == 0 {
		return nil
	}
	offers, found := newOffers(l.group), map[string]*faults{}
	offers.knowsChannel, offers.wasChannelOnOneNode = l.IsChannel, l.WasChannelOnOneNode
	l.ask(ctx, nodes, southbound.Call{ListRoutes: true, Brief: true}, func(id string, answer southbound.Answer) {
		offers.add(id, answer.Routes) // a brief list has only what the node offers
	})
	var idle []string
	l.ask(ctx, suspects, southbound.Call{ListRoutes: true}, func(id string, answer southbound.Answer) {
		if f := offers.judge(l.Store.View(), l.settled, id, answer.Routes).confirm(earlier[id]); f != nil {
			if found[id] = f; len(answer.Routes) == 0 {
				idle = append(idle, id)
			}
		}
	})
	// A spare node without peers, applications or links was never meant to know its siblings' names.
	l.ask(ctx, idle, southbound.Call{ListConnections: true}, func(id string, answer southbound.Answer) {
		if !slices.ContainsFunc(answer.Connections, isPeer) {
			delete(found, id)
		}
	})
	return found
}

// settled reports whether a name has neither changed nor moved in the group since the look began. The
// lists are read one after the other, so a move, a withdrawal or a new dial looks like a fault. l.mu is held.
func (l *look) settled(name fsm.Name) bool {
	now := l.Store.View()
	record, ok := now.NameRecord(name)
	_, had := l.view.NameRecord(name)
	moved := func(id string) bool {
		return !slices.EqualFunc(now.ForwardingLinks(id).Links(record), l.view.ForwardingLinks(id).Links(record), func(a, b *fsm.Link) bool {
			return a.RevisionAt(id) == b.RevisionAt(id) || a.Status != fsm.LinkApplied && b.Status != fsm.LinkApplied
		})
	}
	if ok != had || ok && (record.Revision > l.view.Index() || slices.ContainsFunc(l.connected(), moved)) {
		l.skipped[name] = true
	}
	return !l.skipped[name]
}

func isPeer(connection *controllerpb.ConnectionEntry) bool {
	return connection.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER
}

// report puts the faults into the state and ends those that are gone. It returns whether the group
// has any afterwards. A finding stays if a node did not answer, or if one of its names was skipped.
func (l *look) report(ctx context.Context, found map[string]*faults) (reported bool) {
	complete, skipped := !l.incomplete, func(name fsm.Name) bool { return l.skipped[name] }
	for _, id := range l.connected() {
		node, _ := l.view.Node(id)
		old, record := node.SiblingFaults, found[id].record(l.view.Index())
		if record == nil && (old == nil || !complete || slices.ContainsFunc(slices.Concat(old.Missing.Names, old.Stale.Names), skipped)) {
			reported = reported || old != nil
			continue
		}
		if old == nil {
			l.Logger.Warn("node has lost track of its peers: delete its pod, or else gracefully restart the nodes of its group, lowest id first, and drain each for its restart",
				"node", id, "missing", record.Missing.Count, "stale", record.Stale.Count)
		}
		if l.view.ActiveSchema() >= fsm.WitnessSchema {
			set := &slimcppb.SetSiblingFaults{NodeId: id, Faults: record.Proto()}
			_, err := l.Propose(ctx, &slimcppb.Command{
				Schema: fsm.WitnessSchema, Generation: l.view.Generation(), Payload: &slimcppb.Command_SetSiblingFaults{SetSiblingFaults: set},
			})
			l.incomplete = l.incomplete || err != nil
		}
		reported = reported || record != nil || l.incomplete
	}
	return reported
}
