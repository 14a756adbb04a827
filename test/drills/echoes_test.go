//go:build drills

package drills_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"
)

// echoDrills pause the hub in use under a channel with retries. At the site of pods, each pod has a member
// and one hub's link, so one member reaches the spare through a peer. With a single gateway, its echoes would run out of TTL.
var echoDrills = []drill{
	{name: "channel-hub-paused", layout: twoHubs, wanted: 7 * s, only: mutual, fault: pauseUnderChannel},
	{name: "channel-pods-hub-paused", layout: podsWithFewNames(), wanted: 7 * s, only: mutual, before: splitLinks, fault: pauseUnderChannel},
}

func podsWithFewNames() layout {
	fleet := podSite("a1@1 a2@1")
	fleet.names = 0
	return fleet
}

// pauseUnderChannel holds messages back at the hub in use until the routes have left it. They then arrive
// late, and follow the new routes towards their senders. Each member must get all but its own, and no error.
func pauseUnderChannel(l *lab) {
	channel := startChannelOfApps(l)
	hub, paused := carrier(l), time.Now()
	hub.Signal(l.t, syscall.SIGSTOP)
	l.await("the channel's messages over the other hub", func() bool { return channel.flowing(paused, paused.Add(s)) })
	hub.Signal(l.t, syscall.SIGCONT)
	resumed := time.Now()
	l.await("all messages of the channel", func() bool {
		return time.Since(resumed) > recovered && channel.flowing(paused, resumed.Add(recovered))
	})
	for _, member := range channel.apps {
		for _, line := range member.Lines() {
			event, rest, _ := strings.Cut(line.Text, " ")
			flow, _, _ := strings.Cut(rest, " ")
			if event == "error" || event == "got" && channel.flows[flow] == nil {
				l.t.Errorf("a member has got an error, or its own message: %s", line.Text)
				break
			}
		}
	}
}

// startChannelOfApps starts a member beside each application, and returns when all hear each other.
func startChannelOfApps(l *lab) *traffic {
	nodes := where(l.nodes, func(n *machine) bool { return n.app != nil })
	var names []string
	for _, n := range nodes {
		names = append(names, "member-"+n.name)
	}
	channel := &traffic{flows: map[string]*flow{}}
	// The moderator is the first member, and starts last.
	for i, name := range slices.Backward(names) {
		for _, other := range where(names, func(other string) bool { return other != name }) {
			channel.flows[name+">"+other] = &flow{}
		}
		command := append([]string{python, "member.py", fmt.Sprint("http://127.0.0.1:", localPort), name}, names...)
		member := l.spawn(name, nodes[i].command(command...))
		member.WaitStdout(l.t, "ready", setupTime)
		channel.apps = append(channel.apps, &app{Process: member})
	}
	l.await("messages between all members", func() bool { return channel.steady(time.Second) })
	return channel
}
