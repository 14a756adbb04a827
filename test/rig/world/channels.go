package world

import (
	"fmt"
	"strings"

	"github.com/slim-cp/slim-cp/internal/simulator"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// channelSpace is the second part of every channel's name. Only the world's checks read it: the
// control plane has to tell a channel by what its members do.
const channelSpace = "channel"

// Channel is a group session. Each member announces both names: one for data, and one for control.
type Channel [2]*dataplanepb.Name

// NewChannel returns the channel org/channel/TEXT. As in SLIM, its ids follow from its moderator.
func NewChannel(text, moderator string) (channel Channel) {
	for i, use := range []string{"data", "control"} {
		id := simulator.InstanceName(moderator, text, use).GetName().GetNameId()
		channel[i] = simulator.NewName("org", channelSpace, text, id.GetId_0(), id.GetId_1())
	}
	return channel
}

// Join gives the channel one more member on a node.
func (c Channel) Join(node *simulator.Node) {
	for _, name := range c {
		node.Announce(name)
	}
}

// Leave lets one member on a node leave the channel.
func (c Channel) Leave(node *simulator.Node) {
	for _, name := range c {
		node.Withdraw(name)
	}
}

// Abandon ends the application of one member on a node, which does not leave first.
func (c Channel) Abandon(node *simulator.Node) {
	for _, name := range c {
		node.Abandon(name)
	}
}

func isChannel(name string) bool { return strings.HasPrefix(name, "org/"+channelSpace+"/") }

// cannotHappen reports whether a defect is that of a message which nobody sends. A channel's
// messages take every route, and only its members send any. Echoes looks at theirs.
func cannotHappen(defect simulator.Defect) bool {
	return isChannel(defect.Name) && (defect.Kind == simulator.Lossy || defect.Kind == simulator.Duplicate || defect.Kind == simulator.Loop)
}

// Echoes returns the messages of the channels' members that circle, or that a member hears twice.
func (w *World) Echoes() (defects []string) {
	for _, node := range w.nodes {
		for _, name := range node.Names() {
			if name.GetStrName().GetStrComponent_1() != channelSpace {
				continue
			}
			delivery, err := w.Network.Deliver(node.ID(), name)
			if err != nil {
				continue // The node does not run.
			}
			twice := delivery.Looped
			for _, count := range delivery.Arrived {
				twice = twice || count > 1
			}
			if twice {
				defects = append(defects, fmt.Sprintf("echo: a message from %s to %s goes astray: %+v", node.ID(), simulator.FormatName(name), delivery))
			}
		}
	}
	return defects
}
