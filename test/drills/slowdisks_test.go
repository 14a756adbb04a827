//go:build drills

package drills_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

var (
	slowTime  = flag.Duration("slow.time", 0, "how long TestSlowDisks makes changes; 0 skips it")
	slowDelay = flag.Duration("slow.delay", 250*time.Millisecond, "how much longer each sync of a replica takes there")
)

// TestSlowDisks slows the syncs of all replicas, while an operator makes changes and new clients start. There
// must be no election, every change and every client must succeed, and the sites must keep their links and
// lose no message.
func TestSlowDisks(t *testing.T) {
	if *slowTime <= 0 {
		t.Skip(`"make slow-disks" runs it`)
	}
	syncs.Require(t)
	prepare(t)
	fleet := held(three)
	fleet.slowDisks = true
	l := startLab(t, variant{drill{layout: fleet}, mutual, standard})
	site := l.gateway("b")
	l.startCrowds(site)
	l.await("the first messages", func() bool { return time.Now().After(l.ready) && l.traffic.steady(2*time.Second) })

	before := l.terms()
	for _, r := range l.replicas {
		r.disk.SetDelay(*slowDelay)
	}
	for _, harm := range l.harmOf(func() error {
		end := time.Now().Add(*slowTime)
		changed := make(chan error, 1)
		go func() { changed <- l.changeUntil(end) }()
		return errors.Join(l.knockUntil(end, site, "c"), <-changed)
	}) {
		t.Error(harm)
	}
	if after := l.terms(); !slices.Equal(before, after) {
		t.Errorf("there was an election: the replicas' terms %v have become %v", before, after)
	}
	for _, r := range l.replicas {
		if t.Logf("%s had %d slow syncs", r.name, r.disk.DelayedSyncs()); r.disk.DelayedSyncs() == 0 {
			t.Errorf("no sync of %s was delayed", r.name)
		}
	}
	if t.Failed() {
		l.keepState(nil)
		t.Logf("the logs are in %s", l.kept())
	}
}

// terms returns the term of each replica.
func (l *lab) terms() (terms []json.Number) {
	for _, r := range l.replicas {
		var status struct{ Term json.Number }
		l.await("the term of "+r.name, func() bool {
			out, _ := l.ask(r, "cluster", "status", "-o", "json") // The exit code also tells of an unhealthy cluster.
			return json.Unmarshal([]byte(out), &status) == nil && status.Term != ""
		})
		terms = append(terms, status.Term)
	}
	return terms
}

// changeUntil adds and removes a segment, at each replica in turn and at most twice a second. It returns
// the first failure.
func (l *lab) changeUntil(end time.Time) error {
	var slowest time.Duration
	count := 0
	for tick := time.Tick(500 * time.Millisecond); time.Now().Before(end); <-tick {
		r, verb, began := l.replicas[count%len(l.replicas)], []string{"add", "remove"}[count%2], time.Now()
		if out, err := l.ask(r, "segment", verb, "spare"); err != nil {
			return fmt.Errorf("change %d, at %s: %w\n%s", count+1, r.name, err, out)
		}
		count, slowest = count+1, max(slowest, time.Since(began))
	}
	l.t.Logf("an operator made %d changes; the slowest took %s", count, seconds(slowest))
	return nil
}

// knockUntil starts a client at a node each second, which asks an application once and ends. The client's
// name goes through the log before the reply can find it.
func (l *lab) knockUntil(end time.Time, n *machine, application string) error {
	var replies []order
	for tick := time.Tick(time.Second); time.Now().Before(end); <-tick {
		client := guest{n.crowd, fmt.Sprint("client", len(replies))}
		replies = append(replies, client.tell("knock", application))
		client.tell("quit")
	}
	var failures []string
	for _, reply := range replies {
		if err := reply().err; err != nil {
			failures = append(failures, err.Error())
		}
	}
	if len(failures) > 0 {
		return fmt.Errorf("%d of %d new clients got no reply:\n    %s", len(failures), len(replies), firstOf(failures))
	}
	l.t.Logf("%d new clients got their reply", len(replies))
	return nil
}
