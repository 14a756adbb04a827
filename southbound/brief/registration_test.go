package brief_test

import (
	"bytes"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

func isLink(id string) bool { return id == "link" }

func registration(linkIDs ...string) []byte {
	request := &controllerpb.RegisterNodeRequest{NodeId: "n", Credentials: "token"}
	for _, id := range linkIDs {
		request.Connections = append(request.Connections, &controllerpb.ConnectionEntry{LinkId: &id, ConfigData: "{}", Direction: 1})
	}
	return encode(&controllerpb.ControlMessage{MessageId: "1", Payload: &controllerpb.ControlMessage_RegisterNodeRequest{RegisterNodeRequest: request}})
}

func TestARegistrationKeepsOnlyWantedConnections(t *testing.T) {
	for whole, want := range map[string]string{
		string(registration("peer", "link", "peer", "")): string(registration("link", "")),
		"\x42\x0c\x80\x80\x01\x00\x22\x06\x22\x04peer":   "\x42\x04\x80\x80\x01\x00", // behind field 2048
	} {
		if got := brief.Registration([]byte(whole), isLink); string(got) != want {
			t.Errorf("of %q is left %q", whole, got)
		}
	}
}

func TestOtherFirstMessagesAreNotCopied(t *testing.T) {
	for what, encoded := range map[string][]byte{
		"nothing to drop":  registration("link", ""),
		"another message":  []byte("\x2a\x08\x22\x06\x22\x04peer"),
		"another field":    []byte("\x42\x08\x0a\x06\x22\x04peer"),
		"an unknown field": []byte("\x42\x0a\x22\x08\x22\x04peer\x38\x01"),
		"cut short":        []byte("\x42\x09\x22\x06\x22\x04peer\x0a"),
		"one byte":         []byte("\x42"),
	} {
		if got := brief.Registration(encoded, isLink); &got[0] != &encoded[0] {
			t.Errorf("%s: left is %q", what, got)
		}
	}
}

// Whatever decodes says the same when it was shortened first, apart from other connections.
func FuzzRegistration(f *testing.F) {
	whole := registration("peer", "link", "")
	f.Add(whole)
	f.Add(slices.Concat(whole, whole))
	f.Add(whole[:len(whole)-1])
	f.Add([]byte("\x42\x08\x0a\x01n\x7d\x00\x00\x00\x00"))            // a field of four bytes
	f.Add([]byte("\x42\x0d\x22\x0b\x7d\x00\x00\x00\x00\x22\x04link")) // the same before a link id
	f.Add([]byte("\x42\x0e\x22\x0c\x22\x04peer\x22\x04link"))         // two link ids
	f.Add(list(entry("x", remote)))
	decode := func(encoded []byte) (*controllerpb.ControlMessage, error) {
		message := &controllerpb.ControlMessage{}
		err := proto.Unmarshal(encoded, message)
		if request := message.GetRegisterNodeRequest(); request != nil {
			request.Connections = slices.DeleteFunc(request.Connections, func(c *controllerpb.ConnectionEntry) bool { return !isLink(c.GetLinkId()) })
		}
		return message, err
	}
	f.Fuzz(func(t *testing.T, encoded []byte) {
		before := bytes.Clone(encoded)
		shortened := brief.Registration(encoded, isLink)
		if !bytes.Equal(encoded, before) || len(shortened) > len(before) {
			t.Fatalf("%q became %q, and %q", before, encoded, shortened)
		}
		want, err := decode(encoded)
		if err != nil {
			return
		}
		if got, err := decode(shortened); err != nil || !proto.Equal(got, want) {
			t.Errorf("%v (%v), want %v", got, err, want)
		}
	})
}
