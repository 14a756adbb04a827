package guard

import (
	"io"
	"net"
	"sync"

	"github.com/hashicorp/go-hclog"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
)

// Guard applies the current GuardTerms to the connections of all neighbours. Create it with New.
type Guard struct {
	log      hclog.Logger
	refusals *refusalCounter

	// mu is locked before any conn.mu.
	mu     sync.Mutex
	policy *Policy
	conns  map[*conn]struct{}
}

// New returns a guard that refuses nothing until SetTerms is called.
func New(log hclog.Logger) *Guard {
	return &Guard{log: log, refusals: newRefusalCounter(log), policy: &Policy{}, conns: map[*conn]struct{}{}}
}

// SetTerms replaces the guard's configuration; terms may be nil. In the mode "enforce" it closes a
// connection if the new rules forbid its subscriptions, its type or its link id, or if its tenant has
// lost its last segment.
func (g *Guard) SetTerms(terms *slimcppb.GuardTerms) {
	policy, err := NewPolicy(terms)
	g.mu.Lock()
	defer g.mu.Unlock()
	newRules := !policy.hasSameRules(g.policy)
	g.policy = policy
	if newRules {
		g.refusals.forgetExamples()
	}
	if newRules && err != nil {
		g.log.Error("the guard cannot read the rules, and so allows tenants nothing: upgrade this sidecar", "error", err)
	}
	for c := range g.conns {
		if c.setPolicy(policy, newRules) {
			g.log.Info("closing the connection of a group", "group", c.authorizer.group, "reason", "it may have a subscription or link id that the guard no longer allows")
			delete(g.conns, c)
		}
	}
}

// Link is a connection to the node that a Guard protects.
type Link interface {
	net.Conn
	// LinkID returns the id that the neighbour has given the link, or "" before its first message.
	LinkID() string
}

// Protect wraps a connection to the node, so that the messages which a group writes to it are
// authorized. The caller must close the result. The guard may close it earlier, together with remote,
// the group's side of the link.
func (g *Guard) Protect(node net.Conn, group string, remote io.Closer) Link {
	c := &conn{
		Conn: node, remote: remote,
		authorizer: authorizer{group: group, refusals: g.refusals, logTextBySubscription: map[NameHashes]string{}},
	}
	c.reader = messages.NewClientReader(messages.Hooks{Decide: c.authorize, OnUnreadable: func(cause error) error { return cause }})
	c.onClose = func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.conns, c)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	c.authorizer.setPolicy(g.policy)
	g.conns[c] = struct{}{}
	return c
}

// Refusals returns the sorted counts of the messages that were refused, or would have been under "enforce".
func (g *Guard) Refusals() []*slimcppb.GuardRefusals { return g.refusals.report() }
