package northbound

import (
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// plainName matches what the situations call their groups and nodes, and the first two parts of their names.
var plainName = regexp.MustCompile(`^([a-zA-Z0-9]|org|ns)$`)

// Renamed puts a prefix before each plain name in a group, a node's id, a name or a rule. That keeps their order.
func Renamed(prefix, text string) string {
	parts := strings.Split(text, "/")
	for i, part := range parts {
		if plainName.MatchString(part) {
			parts[i] = prefix + part
		}
	}
	return strings.Join(parts, "/")
}

// renamedCopy returns a copy of a message in which every text but a template is renamed.
func renamedCopy[M proto.Message](prefix string, message M) M {
	message = proto.CloneOf(message)
	// The function returns no error, so neither does Range.
	_ = protorange.Range(message.ProtoReflect(), func(path protopath.Values) error {
		last := path.Index(-1)
		text, isText := last.Value.Interface().(string)
		if !isText || strings.HasSuffix(path.Path.String(), "template") {
			return nil
		}
		switch parent, value := path.Index(-2).Value, protoreflect.ValueOfString(Renamed(prefix, text)); last.Step.Kind() {
		case protopath.FieldAccessStep:
			parent.Message().Set(last.Step.FieldDescriptor(), value)
		case protopath.ListIndexStep:
			parent.List().Set(last.Step.ListIndex(), value)
		}
		return nil
	})
	return message
}

// ServeRenamed is like Serve for a fleet with the same history, whose groups, nodes and names all have a prefix.
func (s Situation) ServeRenamed(t *testing.T, prefix string) *Service {
	t.Helper()
	plain, reports := s.setUp(t)
	renamed := &fleet{tb: t, store: fsm.New(), clock: plain.clock, index: plain.index, keys: plain.keys}
	for i, command := range plain.log {
		// The state may refuse a prefix, as it does a "*" in a rule. The caller checks that the findings still appear.
		renamed.store.Apply(uint64(i+1), term, &slimcppb.Entry{Commands: []*slimcppb.Command{renamedCopy(prefix, command)}})
	}
	options := renamed.options()
	options.Sidecars = func(session fsm.SessionName) *slimcppb.SidecarReport {
		return renamedCopy(prefix, reports.Sidecars(session))
	}
	options.Traffic = func(session fsm.SessionName) *slimcppb.TrafficReport {
		return renamedCopy(prefix, reports.Traffic(session))
	}
	return NewService(options)
}
