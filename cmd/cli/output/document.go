package output

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"maps"
	"regexp"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Encode writes maps, lists and scalars as JSON or YAML, with sorted keys.
func Encode(output *bytes.Buffer, f Format, document any) error {
	if f == YAML {
		return EncodeWithComments(output, document, nil)
	}
	encoder := json.NewEncoder(output)
	encoder.SetIndent("", "  ")
	encoder.SetEscapeHTML(false)
	return encoder.Encode(document)
}

// Extended is a message to whose document slim-cp adds keys. The format protojson has only the message,
// since programs decode that format by the message's schema.
type Extended struct {
	message proto.Message
	keys    map[string]any
}

// Extend returns a message whose document has further keys.
func Extend(message proto.Message, keys map[string]any) Extended { return Extended{message, keys} }

// ExtendByRow returns a row's entry with the row's other fields as further keys.
func ExtendByRow(entry, row proto.Message) Extended {
	keys := map[string]any{}
	addFields(keys, row.ProtoReflect(), "entry")
	return Extended{entry, keys}
}

// Document converts a message or an extended one to the value that encode writes in this format. Any other
// value is a document already.
func (f Format) Document(value any) any {
	switch value := value.(type) {
	case Extended:
		document := f.Document(value.message)
		if fields, ok := document.(map[string]any); ok {
			maps.Copy(fields, value.keys)
		}
		return document
	case proto.Message:
		if f == ProtoJSON {
			return protoJSON{value}
		}
		return DocumentOf(value)
	}
	return value
}

// protoJSON is a message that encodes itself by protojson, with the names of the wire schema.
type protoJSON struct{ message proto.Message }

// MarshalJSON implements json.Marshaler. It writes the role of a demoted replica as its alias
// HELD_BACK, which scripts that read this format expect.
func (p protoJSON) MarshalJSON() ([]byte, error) {
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.Marshal(p.message)
	return demotedRole.ReplaceAll(text, []byte(`"role":"REPLICA_ROLE_HELD_BACK"`)), err
}

// demotedRole matches the role field of a demoted replica. It cannot match inside a JSON string, where
// quotes are escaped.
var demotedRole = regexp.MustCompile(`"role":\s*"REPLICA_ROLE_DEMOTED"`)

// DocumentOf turns a message into maps, lists and scalars, with the field names of the wire
// schema. Unlike protojson it keeps 64-bit integers as numbers, drops the prefix of enum
// values, and writes a SLIM name as one string.
func DocumentOf(message proto.Message) any {
	if name, ok := message.(*dataplanepb.Name); ok {
		return NameText(name, "")
	}
	reflected := message.ProtoReflect()
	if reflected.Descriptor().FullName().Parent() == "google.protobuf" {
		// Protobuf's well-known types have their own JSON form. An invalid value becomes null.
		var document any
		if text, err := protojson.Marshal(message); err != nil || json.Unmarshal(text, &document) != nil {
			return nil
		}
		return document
	}
	document := make(map[string]any, reflected.Descriptor().Fields().Len())
	addFields(document, reflected, "")
	return document
}

// addFields adds the fields of a message to a document, but not the one that is named except.
func addFields(document map[string]any, message protoreflect.Message, except protoreflect.Name) {
	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); field.Name() != except && (!field.HasPresence() || message.Has(field)) {
			document[string(field.Name())] = fieldDocument(field, message.Get(field))
		}
	}
}

func fieldDocument(field protoreflect.FieldDescriptor, value protoreflect.Value) any {
	switch {
	case field.IsList():
		items := make([]any, value.List().Len())
		for i := range items {
			items[i] = valueDocument(field, value.List().Get(i))
		}
		return items
	case field.IsMap():
		items := map[string]any{}
		for key, item := range value.Map().Range {
			items[key.String()] = valueDocument(field.MapValue(), item)
		}
		return items
	}
	return valueDocument(field, value)
}

func valueDocument(field protoreflect.FieldDescriptor, value protoreflect.Value) any {
	switch field.Kind() {
	case protoreflect.MessageKind:
		return DocumentOf(value.Message().Interface())
	case protoreflect.EnumKind:
		return shortName(field.Enum(), value.Enum())
	case protoreflect.BytesKind:
		return base64.StdEncoding.EncodeToString(value.Bytes())
	}
	return value.Interface()
}

// EnumText returns the short name of an enum value.
func EnumText(value protoreflect.Enum) string { return shortName(value.Descriptor(), value.Number()) }

// StatusText is like EnumText for the status of a link or a route. Like upstream's tool, it prints the
// zero value as UNKNOWN.
func StatusText(status protoreflect.Enum) string {
	if status.Number() == 0 {
		return "UNKNOWN"
	}
	return EnumText(status)
}

// shortName returns the name of an enum value without the enum's prefix, such as FAILED for
// LINK_STATUS_FAILED. A value from a newer version gives UNKNOWN.
func shortName(enum protoreflect.EnumDescriptor, number protoreflect.EnumNumber) string {
	value := enum.Values().ByNumber(number)
	if value == nil {
		return "UNKNOWN"
	}
	rest, prefix := string(value.Name()), string(enum.Name())
	for prefix != "" {
		word, after, found := strings.Cut(rest, "_")
		if !found || len(word) > len(prefix) || !strings.EqualFold(word, prefix[:len(word)]) {
			return string(value.Name())
		}
		rest, prefix = after, prefix[len(word):]
	}
	return rest
}
