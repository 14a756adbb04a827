package push

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// Section identifies a list of routes in a ConfigurationCommand, by its field number.
type Section protowire.Number

// These are the lists of routes in a ConfigurationCommand.
const (
	RoutesToSet    Section = 2
	RoutesToDelete Section = 3
)

// Field numbers of Route.
const (
	nameField   = 1
	linkIDField = 2
)

// AppendRoute adds a route to an encoded command. It leaves out a name that has no encoding:
// a route without both parts of its name kills a node (protocol C13).
func AppendRoute(command []byte, section Section, name fsm.NameKey, linkID string) []byte {
	if name.Encoded() == "" {
		return command
	}
	command = protowire.AppendTag(command, protowire.Number(section), protowire.BytesType)
	command = protowire.AppendVarint(command, uint64(routeContentSize(name, linkID)))
	command = protowire.AppendString(protowire.AppendTag(command, nameField, protowire.BytesType), name.Encoded())
	return protowire.AppendString(protowire.AppendTag(command, linkIDField, protowire.BytesType), linkID)
}

// FirstRoutes decodes the first routes, at most count, of a command that AppendRoute has encoded.
func FirstRoutes(encoded []byte, count int) *controllerpb.ConfigurationCommand {
	end := 0
	for range count {
		_, _, length := protowire.ConsumeField(encoded[end:])
		end += max(0, length)
	}
	command := &controllerpb.ConfigurationCommand{}
	_ = proto.Unmarshal(encoded[:end], command) // Unmarshal cannot fail, since these are whole fields from AppendRoute.
	return command
}

// RouteSize returns the bytes that a route adds to a command.
func RouteSize(name fsm.NameKey, linkID string) int { return fieldSize(routeContentSize(name, linkID)) }

func routeContentSize(name fsm.NameKey, linkID string) int {
	return fieldSize(len(name.Encoded())) + fieldSize(len(linkID))
}

func fieldSize(content int) int { return 1 + protowire.SizeBytes(content) }
