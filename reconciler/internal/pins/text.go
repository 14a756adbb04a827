package pins

import (
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/mirror"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// Text is the suffix of the last component of a route's name, as it is sent to the node.
type Text string

// These are the texts of a route. The third is used only while a route is being pinned.
const (
	Plain   Text = ""
	Pinned  Text = fsm.PinSuffix
	interim Text = fsm.PinSuffix + fsm.PinSuffix
)

// ExtraBytes is the most that a pin adds to a route in an encoded command: the suffix, and one more
// byte for each of the four enclosing length prefixes.
const ExtraBytes = len(fsm.PinSuffix) + 4

// TextOf returns the text of a route that is pinned, or is not.
func TextOf(isPinned bool) Text {
	if isPinned {
		return Pinned
	}
	return Plain
}

// AppendRoute adds a route with a text to an encoded command.
func AppendRoute(command []byte, section push.Section, route mirror.Key, text Text) []byte {
	if text == Plain {
		return push.AppendRoute(command, section, route.Name, route.LinkID)
	}
	suffixed := []*controllerpb.Route{push.Route(route.Name.Name(), route.LinkID)}
	suffixed[0].Name.StrName.StrComponent_2 += string(text)
	part := &controllerpb.ConfigurationCommand{RoutesToSet: suffixed}
	if section == push.RoutesToDelete {
		part = &controllerpb.ConfigurationCommand{RoutesToDelete: suffixed}
	}
	encoded, _ := proto.Marshal(part) // Marshal fails only on a string that is not UTF-8, and the state has no such string.
	return append(command, encoded...)
}
