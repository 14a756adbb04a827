//go:build drills

package drills_test

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// firstAnswerClients is the number of clients of each of firstCalls in one run.
const firstAnswerClients = 8

// firstCalls are orders of crowd.py.
var firstCalls = []struct{ name, verb, server string }{
	{"session with a site", "time_first_session", "b"},
	{"session with a hub", "time_first_session", "h"},
	{"SlimRPC to a site", "time_first_call", "server-b"},
	{"SlimRPC to a hub", "time_first_call", "server-h"},
}

// firstAnswer is how long a client has taken for one of firstCalls.
type firstAnswer struct {
	call string
	took time.Duration
}

// BenchmarkFirstAnswer prints the median time from the start of a real client to its first answer, with far replicas.
// Each version has its own sidecars.
func BenchmarkFirstAnswer(b *testing.B) {
	prepare(b)
	measure := func(name string, version process.Binaries) (answers []firstAnswer) {
		b.Run(name, func(b *testing.B) {
			binaries = version
			answers = timeFirstAnswers(b)
		})
		return answers
	}
	current := binaries
	var now, before []firstAnswer
	for range *runs {
		now = append(now, measure("now", current)...)
		if *older != "" {
			before = append(before, measure("before", process.Binaries(*older))...)
		}
	}

	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "FIRST ANSWER\tMEDIAN\tBEFORE\tRATIO")
	for _, call := range firstCalls {
		matches := func(a firstAnswer) bool { return a.call == call.name }
		fmt.Fprintf(table, "%s\t%s\n", call.name, compareMedians(where(now, matches), where(before, matches)))
	}
	fmt.Fprintf(table, "all\t%s\n", compareMedians(now, before))
}

func compareMedians(now, before []firstAnswer) string {
	middle := func(answers []firstAnswer) float64 {
		return median(answers, func(a firstAnswer) float64 { return a.took.Seconds() })
	}
	switch {
	case len(now) == 0:
		return "-\t-\t-"
	case len(before) == 0:
		return fmt.Sprintf("%.2fs\t-\t-", middle(now))
	}
	return fmt.Sprintf("%.2fs\t%.2fs\t%.2f", middle(now), middle(before), middle(now)/middle(before))
}

// timeFirstAnswers starts one client after the other, so that none waits for a processor.
func timeFirstAnswers(b *testing.B) (answers []firstAnswer) {
	b.Helper()
	l := startFarLab(b)
	site := l.gateway("a")
	l.startCrowds(site)
	for _, group := range agentGroups {
		n := l.gateway(group)
		l.startApp(n, group)
		l.startCrowds(n)
		l.serveAt(n, "server-"+group)
	}
	l.awaitRoutes(len(firstCalls))
	for number, call := range slices.Repeat(firstCalls, firstAnswerClients) {
		client := guest{site.crowd, fmt.Sprint("client", number)}
		answer := client.tell(call.verb, call.server)()
		must.Succeed(b, answer.err)
		took, err := time.ParseDuration(answer.result + "s")
		must.Succeed(b, err)
		answers = append(answers, firstAnswer{call.name, took})
		must.Succeed(b, client.tell("quit")().err)
	}
	return answers
}
