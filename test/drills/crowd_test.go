//go:build drills

package drills_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// crowd is crowd.py beside a node. It is safe for concurrent use.
type crowd struct {
	*process.Process
	t    testing.TB
	node *machine

	mu       sync.Mutex // guards the following fields
	orders   int
	read     int                // lines
	outcomes map[string]outcome // by tag
	heard    map[hearing]int    // copies
}

type outcome struct {
	result string
	err    error
}

// hearing is a message at one of its receivers.
type hearing struct{ name, text string }

// guest is an application of a crowd.
type guest struct {
	*crowd
	name string
}

// order waits until a guest has done something.
type order func() outcome

func (l *lab) startCrowds(nodes ...*machine) {
	for _, n := range nodes {
		p := l.spawn("crowd-on-"+n.name, n.command(python, "crowd.py", fmt.Sprint("http://127.0.0.1:", localPort)))
		n.crowd = newCrowd(l, n, p)
	}
}

func newCrowd(l *lab, n *machine, p *process.Process) *crowd {
	return &crowd{Process: p, t: l.t, node: n, outcomes: map[string]outcome{}, heard: map[hearing]int{}}
}

// look calls a function with the lock held, after it has read the new output.
func (c *crowd) look(at func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	lines := c.Lines()
	for _, line := range lines[c.read:] {
		event, rest, _ := strings.Cut(line.Text, " ")
		switch subject, text, _ := strings.Cut(rest, " "); event {
		case "done":
			c.outcomes[subject] = outcome{result: text}
		case "failed":
			c.outcomes[subject] = outcome{err: errors.New(text)}
		case "heard":
			c.heard[hearing{subject, text}]++
		}
	}
	c.read = len(lines)
	at()
}

// tell gives an order, and does not wait for it.
func (g guest) tell(words ...string) order {
	var tag string
	g.look(func() { g.orders++; tag = fmt.Sprint(g.orders) })
	if !g.Exited() {
		g.WriteLine(g.t, tag+" "+g.name+" "+strings.Join(words, " "))
	}
	return func() (o outcome) {
		ended := false
		poll(setupTime, func() bool {
			g.look(func() { o, ended = g.outcomes[tag] })
			return ended || g.Exited()
		})
		if !ended {
			o.err = fmt.Errorf("%s %v: no answer", g.name, words)
		}
		return o
	}
}

func (g guest) hasHeard(text string) (has bool) {
	g.look(func() { has = g.heard[hearing{g.name, text}] > 0 })
	return has
}

func (g guest) hasHeardAny() (has bool) {
	g.look(func() {
		for h := range g.heard {
			has = has || h.name == g.name
		}
	})
	return has
}

// heardTwice describes each message that has reached a guest more than once.
func (l *lab) heardTwice() (messages []string) {
	for _, n := range l.nodes {
		if n.crowd == nil {
			continue
		}
		n.crowd.look(func() {
			for h, copies := range n.crowd.heard {
				if copies > 1 {
					messages = append(messages, fmt.Sprintf("%s has heard %s %d times", h.name, h.text, copies))
				}
			}
		})
	}
	return messages
}
