//go:build e2e

package scale_test

import (
	"fmt"
	"iter"

	"github.com/google/uuid"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// Stand-ins read and write routes as bytes. Decoding and encoding millions of them would take the leader's processors.

// Field numbers of ControlMessage and of Route.
const (
	messageIDField, commandField = 1, 2
	nameField, linkIDField       = 1, 2
)

// catalog numbers the names of a fleet. All stand-ins share it.
type catalog struct {
	names   []catalogName
	numbers map[string]int // by encoded name
}

type catalogName struct {
	wire    *dataplanepb.Name
	encoded []byte
	// withdrawal is the message in which a sidecar passes on that its node has withdrawn the name.
	withdrawal []byte
}

func newCatalog(names []*dataplanepb.Name) *catalog {
	c := &catalog{numbers: map[string]int{}}
	for number, name := range names {
		// The number of the notice is above those of a site's announcements.
		notice := &slimcppb.SidecarNote{Notice: &slimcppb.Notice{Number: uint64(len(names) + number)}}
		command := note.Attach(&controllerpb.ConfigurationCommand{RoutesToDelete: []*controllerpb.Route{{Name: name}}}, notice)
		withdrawal := &controllerpb.ControlMessage{
			MessageId: uuid.NewString(), Payload: &controllerpb.ControlMessage_ConfigCommand{ConfigCommand: command},
		}
		encoded := mustEncode(name)
		c.names = append(c.names, catalogName{wire: name, encoded: encoded, withdrawal: mustEncode(withdrawal)})
		c.numbers[string(encoded)] = number
	}
	return c
}

// changesOf reads an encoded command. It returns nil unless that only sets and deletes routes.
func (c *catalog) changesOf(command []byte) (changes []routeChange, err error) {
	var linkID string // The routes of a command share this string.
	for number, route := range fieldsOf(command) {
		section := push.Section(number)
		if section != push.RoutesToSet && section != push.RoutesToDelete {
			return nil, nil
		}
		name, known := c.numbers[string(fieldOf(route, nameField))]
		if !known {
			return nil, fmt.Errorf("no site has announced the name of the route %q", route)
		}
		if id := fieldOf(route, linkIDField); string(id) != linkID {
			linkID = string(id)
		}
		changes = append(changes, routeChange{name: name, linkID: linkID, set: section == push.RoutesToSet})
	}
	return changes, nil
}

// fieldsOf yields the number and the content of each field. The content of an integer is nil.
func fieldsOf(message []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for len(message) > 0 {
			number, kind, length := protowire.ConsumeField(message)
			if length < 0 {
				return
			}
			var content []byte
			if kind == protowire.BytesType {
				content, _ = protowire.ConsumeBytes(message[protowire.SizeTag(number):])
			}
			if message = message[length:]; !yield(number, content) {
				return
			}
		}
	}
}

func fieldOf(message []byte, wanted protowire.Number) []byte {
	for number, content := range fieldsOf(message) {
		if number == wanted {
			return content
		}
	}
	return nil
}

func mustEncode(message proto.Message) []byte {
	encoded, err := proto.Marshal(message)
	if err != nil {
		panic(err)
	}
	return encoded
}

// bytesCodec sends bytes as they are, and receives every message as bytes.
type bytesCodec struct{}

func (bytesCodec) Name() string { return "proto" }

func (bytesCodec) Marshal(message any) (mem.BufferSlice, error) {
	encoded, isEncoded := message.([]byte)
	if !isEncoded {
		encoded = mustEncode(message.(proto.Message))
	}
	return mem.BufferSlice{mem.SliceBuffer(encoded)}, nil
}

func (bytesCodec) Unmarshal(data mem.BufferSlice, message any) error {
	*message.(*[]byte) = data.Materialize()
	return nil
}
