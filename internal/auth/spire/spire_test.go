package spire_test

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/auth/spire"
	"github.com/slim-cp/slim-cp/test/rig/workloadapi"
)

const replica = "/slim-cp/cp-1"

// rig is a process with an agent, and two trust domains that know each other.
type rig struct {
	*testing.T
	own, friend, stranger *workloadapi.Domain
	server                *workloadapi.Agent
	socket                string
	agent                 *spire.Agent
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{T: t, socket: filepath.Join(t.TempDir(), "agent.sock")}
	r.own, r.friend, r.stranger = workloadapi.NewDomain(t, "own"), workloadapi.NewDomain(t, "friend"), workloadapi.NewDomain(t, "stranger")
	r.server = workloadapi.Start(t, r.socket, r.own.SVID(replica, time.Hour), r.own, r.friend)
	r.agent = ask(t, r.socket)
	return r
}

// ask returns the agent behind a socket.
func ask(t *testing.T, socket string) *spire.Agent {
	t.Helper()
	agents := spire.NewAgents(hclog.NewNullLogger())
	t.Cleanup(agents.Close)
	agent, err := agents.Agent("unix://" + socket)
	if err != nil {
		t.Fatal(err)
	}
	return agent
}

// until polls a condition.
func (r *rig) until(what string, is func() bool) {
	r.Helper()
	deadline := time.After(30 * time.Second)
	for !is() {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-deadline:
			r.Fatalf("not within 30 s: %s", what)
		}
	}
}

func TestCertificateFollowsTheAgent(t *testing.T) {
	r := newRig(t)
	certificate, err := r.agent.Certificate("")
	if err != nil || certificate.Leaf.URIs[0].String() != "spiffe://own"+replica {
		t.Fatalf("%v, %v", certificate.Leaf, err)
	}
	if _, err := r.agent.Certificate("spiffe://own/other"); !errors.Is(err, spire.ErrUnavailable) {
		t.Errorf("an SVID that this process has not: %v", err)
	}
	r.server.Push(r.own.SVID("/slim-cp/cp-2", time.Hour), r.own)
	r.until("the new SVID is used", func() bool {
		_, err := r.agent.Certificate("spiffe://own/slim-cp/cp-2")
		return err == nil
	})
	r.server.Stop()
	r.until("it is known that the agent is gone", func() bool { return r.agent.Problem() != "" })
	if _, err := r.agent.Certificate(""); err != nil {
		t.Errorf("without the agent: %v", err)
	}
}

func TestTokensOfNodes(t *testing.T) {
	r := newRig(t)
	nodes, strict := spire.NewNodes(r.agent, false), spire.NewNodes(r.agent, true)
	r.until("the keys are known", func() bool { return nodes.Problem() == "" })
	for _, c := range []struct {
		name, group, token string
		loose, strict      bool
	}{
		{"its own id", "own", r.own.Token("/slim/node-1", time.Minute, "x", "slim"), true, true},
		{"another id", "own", r.own.Token("/slim/node-2", time.Minute, "slim"), true, false},
		{"a domain that is known", "friend", r.friend.Token("/node-1", time.Minute, "slim"), true, true},
		{"another group than its domain", "own", r.friend.Token("/node-1", time.Minute, "slim"), false, false},
		{"a domain that is not known", "stranger", r.stranger.Token("/node-1", time.Minute, "slim"), false, false},
		{"another audience", "own", r.own.Token("/node-1", time.Minute, "other"), false, false},
		{"expired", "own", r.own.Token("/node-1", -time.Hour, "slim"), false, false},
		{"nothing", "own", "", false, false},
		{"no token", "own", "a.b.c", false, false},
	} {
		for range 2 { // the second time it is known
			if _, err := nodes.Prove(c.group, "node-1", c.token); (err == nil) != c.loose {
				t.Errorf("%s: %v", c.name, err)
			}
			if _, err := strict.Prove(c.group, "node-1", c.token); (err == nil) != c.strict {
				t.Errorf("%s, strictly: %v", c.name, err)
			}
		}
	}
}

// What was verified once counts only as long as its keys do.
func TestRevokedKeysEndTokens(t *testing.T) {
	r := newRig(t)
	nodes := spire.NewNodes(r.agent, false)
	r.until("the keys are known", func() bool { return nodes.Problem() == "" })
	token := r.friend.Token("/node", time.Minute, "slim")
	if _, err := nodes.Prove("friend", "node", token); err != nil {
		t.Fatal(err)
	}
	r.server.Push(r.own.SVID(replica, time.Hour), r.own)
	r.until("the token is refused", func() bool {
		_, err := nodes.Prove("friend", "node", token)
		return errors.Is(err, spire.ErrRefused)
	})
}

func TestCallersAreOfTheirTrustDomains(t *testing.T) {
	r := newRig(t)
	own, friends := spire.NewCallers(r.agent, []string{"slim-cp"}, nil), spire.NewCallers(r.agent, []string{"slim-cp"}, []string{"friend"})
	r.until("the keys are known", func() bool {
		_, err := own.Verify("x")
		return !errors.Is(err, spire.ErrUnavailable)
	})
	for _, c := range []struct {
		domain       *workloadapi.Domain
		own, friends bool
	}{{r.own, true, false}, {r.friend, false, true}, {r.stranger, false, false}} {
		token := c.domain.Token("/ops", time.Minute, "slim-cp")
		if id, err := own.Verify(token); (err == nil) != c.own || c.own && id != "spiffe://own/ops" {
			t.Errorf("%q, %v", id, err)
		}
		if _, err := friends.Verify(token); (err == nil) != c.friends {
			t.Error(err)
		}
	}
}

// An agent that does not answer is no reason to refuse anybody.
func TestSilentAgent(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "agent.sock")
	agent := ask(t, socket)
	nodes := spire.NewNodes(agent, false)
	if nodes.Problem() == "" || agent.Problem() == "" {
		t.Error("it is not known that there is no agent")
	}
	if _, err := nodes.Prove("own", "node", "x"); !errors.Is(err, spire.ErrUnavailable) {
		t.Error(err)
	}
	if _, err := agent.Certificate(""); !errors.Is(err, spire.ErrUnavailable) {
		t.Error(err)
	}
	if _, err := agent.Authorities(nil); !errors.Is(err, spire.ErrUnavailable) {
		t.Error(err)
	}
	own := workloadapi.NewDomain(t, "own")
	workloadapi.Start(t, socket, own.SVID(replica, time.Hour), own)
	r := &rig{T: t}
	r.until("the agent is asked again", func() bool { return nodes.Problem() == "" })
}

// A key may be newer than what the agent told last, so it is no reason to refuse a node.
func TestUnknownKeyWhileTheAgentIsDown(t *testing.T) {
	r := newRig(t)
	nodes := spire.NewNodes(r.agent, false)
	r.until("the keys are known", func() bool { return nodes.Problem() == "" })
	r.server.Stop()
	r.until("it is known that the agent is gone", func() bool { return r.agent.Problem() != "" })
	for _, c := range []struct {
		group, token string
		want         error
	}{
		{"own", r.own.Token("/node", time.Minute, "slim"), nil},
		{"stranger", r.stranger.Token("/node", time.Minute, "slim"), spire.ErrUnavailable},
		{"own", r.own.Token("/node", time.Minute, "other"), spire.ErrRefused},
		{"own", r.own.Token("/node", -time.Hour, "slim"), spire.ErrExpired},
	} {
		if _, err := nodes.Prove(c.group, "node", c.token); !errors.Is(err, c.want) {
			t.Errorf("%v, want %v", err, c.want)
		}
	}
}
