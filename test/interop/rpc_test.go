//go:build interop

package interop_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const (
	multicastCalls = 3
	// multicastTries bounds the repetitions of one call. SLIM's library can lose a request that is
	// faster than the routes of its channel, and then waits for the answer in vain.
	multicastTries = 3
)

func TestSlimRPCBetweenSites(t *testing.T) {
	onSites(t, func(t *testing.T, s *sites) {
		const script = "slim_rpc.py"
		client := s.run(t, script, s.a, alice)
		// A server beside the client makes two members of a multicast leave the same node.
		s.run(t, script, s.a, bob)
		s.run(t, script, s.b, carol)
		s.run(t, script, s.c, dave)

		for _, server := range []string{carol, dave} {
			client.wantAnswers(t, 1, "unary "+server+" hello", server+":hello")
			client.wantAnswers(t, 1, "stream "+server+" one two three", server+":one", server+":two", server+":three")
		}
		for i := range multicastCalls {
			word := fmt.Sprintf("call-%d", i)
			command := strings.Join([]string{"multicast", word, bob, carol, dave}, " ")
			client.wantAnswers(t, multicastTries, command, bob+":"+word, carol+":"+word, dave+":"+word)
		}
	})
}

// wantAnswers makes a call. Only one that has run into its deadline is tried again.
func (a *app) wantAnswers(t *testing.T, tries int, command string, want ...string) {
	t.Helper()
	for range tries {
		got, err := a.ask(t, command, appAnswer)
		if strings.Contains(got.Error, "DEADLINE_EXCEEDED") {
			t.Log(err)
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(got.Answers, want) {
			t.Errorf("%s: the answers are %q, want %q", command, got.Answers, want)
		}
		return
	}
	t.Fatalf("%s: no answer in %d tries", command, tries)
}
