//go:build drills

package drills_test

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file has what applications do during a seed: channels, and clients that come and go. It draws
// from a generator of its own, so a change here leaves each seed its faults.

const (
	// clientGap is the time from one short-lived client of the fleet to the next.
	clientGap = 500 * time.Millisecond
	// maxChannels are open at one time during the faults, each with maxMembers at most.
	maxChannels, maxMembers = 2, 4
)

func (n *nemesis) anyOf(nodes []*machine) *machine { return nodes[n.habits.IntN(len(nodes))] }

// neighbourhood returns the running nodes of a node's group, and of those that one segment links
// with it. A message passes six nodes at most, so members that are further apart may hear nothing.
func (n *nemesis) neighbourhood(centre *machine, segment string) []*machine {
	pairs := where(n.segments[segment], func(pair string) bool { return strings.Contains(pair, centre.group()) })
	return where(running(n.nodes), func(m *machine) bool {
		return m.group() == centre.group() || slices.Contains(members(pairs), m.group())
	})
}

// drawNeighbourhood prefers a segment in which the node's group has a link.
func (n *nemesis) drawNeighbourhood(centre *machine) []*machine {
	segments := where(n.segmentNames(), func(name string) bool { return slices.Contains(members(n.segments[name]), centre.group()) })
	if len(segments) == 0 {
		return running(n.group(centre.group()))
	}
	return n.neighbourhood(centre, segments[n.habits.IntN(len(segments))])
}

// drawMembers returns the nodes of a new channel.
func (n *nemesis) drawMembers(count int) []*machine {
	nodes := n.drawNeighbourhood(n.anyOf(running(n.nodes)))
	return draw(n.habits, min(count, 2*len(nodes)), nodes)
}

func (n *nemesis) nameChannel(nodes []*machine) string {
	n.opened++
	n.note("  channel room%d opens on %v", n.opened, namesOf(nodes))
	return fmt.Sprint("room", n.opened)
}

func namesOf(nodes []*machine) (names []string) {
	for _, m := range nodes {
		names = append(names, m.name)
	}
	return names
}

// clientsOf stands for the short-lived clients of a node, which share a name.
func clientsOf(m *machine) guest { return guest{m.crowd, "client-on-" + m.name} }

// startClients starts the stream of clients on each running node that has none.
func (n *nemesis) startClients() {
	for i, m := range n.nodes {
		if m.Exited() || n.visited[m.crowd] {
			continue
		}
		n.visited[m.crowd] = true
		hosts := n.drawNeighbourhood(m)
		delay, period := float64(i)*clientGap.Seconds(), float64(len(n.nodes))*clientGap.Seconds()
		clientsOf(m).tell("visit", fmt.Sprint(delay, period), strings.Join(namesOf(draw(n.habits, len(hosts), hosts)), " "))
	}
}

// stopClients lets the names come to rest, which the judge needs to compare the lists of two nodes.
func (n *nemesis) stopClients() {
	for _, m := range running(n.nodes) {
		clientsOf(m).tell("quit")
	}
	clear(n.visited)
}

// liveChannels has a new channel end in each way, side by side. Each node of the given pair of groups
// moderates one more, with a member beside it and one beyond the link. So whichever node holds the
// link is left with routes that it cannot delete (protocol N6).
func (n *nemesis) liveChannels(pair string) error {
	var lives []func() error
	add := func(farewell func(*channel) error, nodes ...*machine) {
		name := n.nameChannel(nodes)
		lives = append(lives, func() error { return liveChannel(name, nodes, farewell) })
	}
	for _, farewell := range farewells {
		add(farewell, n.drawMembers(maxMembers)...)
	}
	for side, group := range pair {
		for _, m := range n.group(string(group)) {
			add((*channel).dismiss, m, m, n.anyOf(n.group(pair[1-side:][:1])))
		}
	}
	return n.repeat(len(lives), len(lives), func(i int) error { return lives[i]() })
}

// calmRound comes before any fault. Only two links get bystanders, since each costs processor time.
func (n *nemesis) calmRound() {
	began := time.Now()
	var linked []string
	for _, segment := range n.segmentNames() {
		linked = append(linked, n.segments[segment]...)
	}
	var pairs [][2]*machine
	for _, i := range n.habits.Perm(len(linked))[:2] {
		pair := [2]*machine{n.anyOf(n.group(linked[i][:1])), n.anyOf(n.group(linked[i][1:]))}
		n.note("no fault yet: bystanders talk on %v", namesOf(pair[:]))
		pairs = append(pairs, pair)
	}
	n.startBystanders(pairs...)
	n.operate("status", "--wait", "--strict=false", "--expect-nodes", fmt.Sprint(len(n.nodes)))
	harm := n.harmOf(func() error {
		n.startClients()
		return n.liveChannels(pairs[0][0].group() + pairs[0][1].group())
	})
	if len(harm) > 0 {
		n.fail("channels and clients do harm without any fault", harm)
	}
	n.await("an answer to a client of each node", func() bool {
		return !slices.ContainsFunc(n.nodes, func(m *machine) bool { return !clientsOf(m).hasHeardAny() })
	})
	for _, bystander := range n.traffic.apps {
		bystander.Kill(n.t)
	}
	n.began = n.began.Add(time.Since(began)) // seedTime is for the faults and their repair.
}

// stir changes the channels just before a step. It waits for nothing, since a fault may fail any
// order, and the later choices must not depend on that.
func (n *nemesis) stir() {
	n.startClients()
	n.forgetDead()
	for _, c := range n.channels {
		n.changeMembers(c)
	}
	n.forgetDead()
	if len(n.channels) < maxChannels {
		nodes := n.drawMembers(maxMembers - 1)
		c := openChannel(n.nameChannel(nodes), nodes[0])
		for _, m := range nodes[1:] {
			c.join(m)
		}
		n.channels = append(n.channels, c)
	}
}

func (n *nemesis) changeMembers(c *channel) {
	switch lot := n.habits.IntN(8); {
	case lot == 0:
		n.note("  the moderator of %s closes it", c.name)
		c.drop(0).tell("close")
	case len(c.members) < 3 || len(c.members) < maxMembers && lot < 4:
		m := n.anyOf(n.drawNeighbourhood(c.moderator().node))
		n.note("  %s gets a member on %s", c.name, m.name)
		c.join(m)
	default:
		index := 1 + n.habits.IntN(len(c.members)-1)
		if name := c.members[index].name; lot == 7 {
			n.note("  %s ends without leaving", name)
			c.drop(index).tell("quit")
		} else {
			n.note("  %s is removed", name)
			c.remove(index)
		}
	}
}

// forgetDead drops the members that have ended with their nodes, and ends a channel without a moderator.
func (n *nemesis) forgetDead() {
	n.channels = where(n.channels, func(c *channel) bool {
		c.members = where(c.members, func(m member) bool { return !m.Exited() })
		if len(c.members) > 0 && c.members[0].guest == c.moderator() {
			return true
		}
		for _, g := range c.guests {
			g.tell("quit")
		}
		return false
	})
}

// expectChannels follows the remedies. New channels must work, and so must those that have been
// through the faults. No message of either may be heard twice.
func (n *nemesis) expectChannels() {
	n.forgetDead()
	for _, c := range n.channels {
		c.members = where(c.members, func(m member) bool { return m.joined().err == nil })
		if !n.areNeighbours(c) {
			n.note("  the topology has parted the members of %s, which may miss each other", c.name)
			c.speak()
		} else if err := c.converse(spreadTime); err != nil {
			n.fail("a channel has not survived the faults", []string{err.Error()})
		} else {
			n.note("  the %d members of %s hear each other", len(c.members), c.name)
		}
	}
	if err := n.liveChannels(""); err != nil {
		n.fail("a new channel fails after the remedies", []string{err.Error()})
	}
	if twice := n.heardTwice(); len(twice) > 0 {
		n.fail("messages are heard twice after the remedies", twice)
	}
}

// areNeighbours reports whether one neighbourhood has all members of a channel.
func (n *nemesis) areNeighbours(c *channel) bool {
	for _, centre := range n.nodes {
		for segment := range n.segments {
			nodes := n.neighbourhood(centre, segment)
			if !slices.ContainsFunc(c.members, func(m member) bool { return !slices.Contains(nodes, m.node) }) {
				return true
			}
		}
	}
	return false
}
