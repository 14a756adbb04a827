//go:build drills

package drills_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// spreadTime bounds the wait for the routes of a channel whose members have changed.
const spreadTime = 20 * time.Second

// channel is a group session of real applications. It is for one goroutine.
type channel struct {
	name    string
	guests  []member // all that were started, the moderator first
	members []member // those that were not told to leave
	rounds  int      // of messages
}

type member struct {
	guest
	joined order
}

func openChannel(name string, at *machine) *channel {
	c := &channel{name: name}
	c.add(at, func(moderator guest) order { return moderator.tell("open", name) })
	return c
}

func (c *channel) add(at *machine, enter func(guest) order) order {
	g := guest{at.crowd, fmt.Sprintf("%s-%d-on-%s", c.name, len(c.guests), at.name)}
	g.tell("start")
	m := member{g, enter(g)}
	c.guests, c.members = append(c.guests, m), append(c.members, m)
	return m.joined
}

func (c *channel) moderator() guest { return c.guests[0].guest }

// join starts an application, and invites it.
func (c *channel) join(at *machine) order {
	return c.add(at, func(g guest) order {
		accepted, invited := g.tell("accept"), c.moderator().tell("invite", g.name)
		return func() outcome { return cmp.Or(invited(), accepted()) }
	})
}

// drop returns a member, which no longer counts as one.
func (c *channel) drop(index int) guest {
	g := c.members[index].guest
	c.members = slices.Delete(c.members, index, index+1)
	return g
}

// remove has the moderator remove a member, whose application lives on.
func (c *channel) remove(index int) order { return c.moderator().tell("remove", c.drop(index).name) }

// speak has each member send a message. Its result lists those that are still missing.
func (c *channel) speak() (missing func() []string) {
	c.rounds++
	var texts []string
	for i, m := range c.members {
		texts = append(texts, fmt.Sprintf("%s:%d", m.name, c.rounds))
		m.tell("say", texts[i])
	}
	return func() (missed []string) {
		for to, m := range c.members {
			for from, text := range texts {
				if from != to && !m.hasHeard(text) {
					missed = append(missed, m.name+" misses "+text)
				}
			}
		}
		return missed
	}
}

// converse returns once all members have heard each other in one round. Earlier rounds may
// fail, since an invitation does not wait for the routes to the new member.
func (c *channel) converse(within time.Duration) error {
	var missing func() []string
	if !poll(within, func() bool {
		missing = c.speak()
		return poll(underWay, func() bool { return len(missing()) == 0 })
	}) {
		return fmt.Errorf("channel %s does not work after %v: %q", c.name, within, missing())
	}
	return nil
}

// end ends the applications one after the other, the moderator first.
func (c *channel) end() (err error) {
	for _, g := range c.guests {
		err = cmp.Or(err, g.tell("quit")().err)
	}
	return err
}

// gather invites a member on each node, and returns when all hear each other.
func (c *channel) gather(nodes ...*machine) error {
	for _, n := range nodes {
		if err := c.join(n)().err; err != nil {
			return err
		}
	}
	return c.converse(spreadTime)
}

// dismiss removes all members. The moderator stays for a while, so the name outlives their routes.
func (c *channel) dismiss() (err error) {
	for err == nil && len(c.members) > 1 {
		err = c.remove(1)().err
	}
	c.moderator().tell("idle", "3")
	return err
}

// farewells are the ways in which a channel ends, before its applications do.
var farewells = []func(*channel) error{
	(*channel).dismiss,
	func(c *channel) error { return c.moderator().tell("close")().err },
	func(*channel) error { return nil },
}

// withChannel opens a channel, uses it and ends it. SLIM's library repeats a handshake after 1 s, and
// fails if both are answered, as happens on a busy machine. Only then is another channel tried.
func withChannel(name string, at *machine, use func(*channel) error) (err error) {
	for _, suffix := range []string{"", "b", "c"} {
		c := openChannel(name+suffix, at)
		if err = cmp.Or(use(c), c.end()); err == nil || !strings.Contains(err.Error(), "unexpected timer id") {
			break
		}
	}
	return err
}

// liveChannel is the whole life of a channel with members on some nodes, the moderator's first.
func liveChannel(name string, nodes []*machine, farewell func(*channel) error) error {
	return withChannel(name, nodes[0], func(c *channel) error { return c.live(nodes[1:], farewell) })
}

// live gathers members, of which the first leaves and has a successor.
func (c *channel) live(nodes []*machine, farewell func(*channel) error) error {
	if err := c.gather(nodes...); err != nil {
		return err
	}
	if err := cmp.Or(c.remove(1)().err, c.converse(spreadTime)); err != nil {
		return err
	}
	if err := c.gather(nodes[0]); err != nil {
		return err
	}
	c.speak() // Copies could circle while the routes are taken down.
	return farewell(c)
}
