//go:build interop

package interop_test

import (
	"strconv"
	"strings"
	"testing"
)

// sites is a mesh of three groups in which nothing fails, so that no link has a reason to change.
type sites struct {
	*lab
	a, b, c    *node
	release    int
	links      map[[2]string]string
	bystanders *exchange
}

// onSites runs a scenario with the applications of each release. Afterwards the links must
// be the same, and two other applications must have lost no message.
func onSites(t *testing.T, scenario func(t *testing.T, s *sites)) {
	t.Helper()
	t.Parallel()
	for release := range strings.SplitSeq(*releases, ",") {
		t.Run(release+".x", func(t *testing.T) {
			// The flag has passed the check in prepare.
			number, _ := strconv.Atoi(release)
			s := startSites(t, number)
			scenario(t, s)
			s.wantUnharmed(t)
		})
	}
}

func startSites(t *testing.T, release int) *sites {
	t.Helper()
	l := startLab(t, mesh)
	nodes := l.startGroup(t, "a", "b", "c")
	s := &sites{lab: l, a: nodes[0], b: nodes[1], c: nodes[2], release: release, links: map[[2]string]string{}}
	for _, pair := range [][2]string{{"a", "b"}, {"a", "c"}, {"b", "c"}} {
		s.links[pair] = l.WaitLink(t, pair[0], pair[1]).GetLinkId()
	}
	s.bystanders = startExchange(t,
		s.run(t, "slim_app.py", s.a, "org/bystander/one", "--quiet"),
		s.run(t, "slim_app.py", s.b, "org/bystander/other", "--quiet"))
	return s
}

// run starts an application, and returns when the other sites have a route to it.
func (s *sites) run(t *testing.T, script string, on *node, name string, options ...string) *app {
	t.Helper()
	a := startScript(t, s.release, script, on, name, options...)
	for _, from := range []*node{s.a, s.b, s.c} {
		if from != on {
			s.wantReached(t, on, name, from.group)
		}
	}
	return a
}

func (s *sites) wantUnharmed(t *testing.T) {
	t.Helper()
	// Ending the exchange takes two seconds, in which the last withdrawals reach the replica.
	if err := s.bystanders.stop(t).complete(); err != nil {
		t.Errorf("bystanders: %v", err)
	}
	s.MustOperate(t, "status", "--strict", "--wait", "--timeout", "30s")
	for pair, before := range s.links {
		if after := s.WaitLink(t, pair[0], pair[1]).GetLinkId(); after != before {
			t.Errorf("the link %s~%s was replaced: %s became %s", pair[0], pair[1], before, after)
		}
	}
}
