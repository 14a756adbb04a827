package guard

import (
	"io"
	"net"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/sidecar/messages"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Guard keeps the connections of all neighbours under the present terms. Create it with New.
type Guard struct {
	log   hclog.Logger
	tally *tally

	// mu is taken before that of a connection.
	mu     sync.Mutex
	policy *Policy
	conns  map[*conn]struct{}
}

// New returns a guard that refuses nothing until it has terms.
func New(log hclog.Logger) *Guard {
	return &Guard{log: log, tally: newTally(log), policy: &Policy{}, conns: map[*conn]struct{}{}}
}

// SetTerms replaces the terms, which may be nil. It ends the connections that hold what is forbidden now.
func (g *Guard) SetTerms(terms *slimcppb.GuardTerms) {
	policy, err := NewPolicy(terms)
	g.mu.Lock()
	defer g.mu.Unlock()
	newRules := !policy.hasRulesOf(g.policy)
	g.policy = policy
	if newRules {
		g.tally.forgetExamples()
	}
	if newRules && err != nil {
		g.log.Error("the guard cannot read the rules, and so allows tenants nothing: upgrade this sidecar", "error", err)
	}
	for c := range g.conns {
		if c.adopt(policy, newRules) {
			g.log.Info("closing the connection of a group", "group", c.conduct.group, "reason", "it may hold what the guard no longer allows")
			delete(g.conns, c)
		}
	}
}

// Protect returns a connection to the node as one that judges what a group writes to it. The caller must close
// the result. The guard may close it earlier, together with the group's line.
func (g *Guard) Protect(node net.Conn, group string, line io.Closer) net.Conn {
	c := &conn{
		Conn: node, line: line,
		conduct: conduct{group: group, tally: g.tally, subscriptions: map[Hashes]string{}},
	}
	c.reader = messages.OfClient(messages.Hooks{Judge: c.judge, Unreadable: func(cause error) error { return cause }})
	c.leave = func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.conns, c)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	c.conduct.adopt(g.policy)
	g.conns[c] = struct{}{}
	return c
}

// Refusals returns what has been refused, or would have been, in order.
func (g *Guard) Refusals() []*slimcppb.GuardRefusals { return g.tally.report() }
