package budget

import (
	"errors"
	"reflect"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

const (
	// maxDepth limits the nesting of messages. Only free-form metadata can nest without limit.
	maxDepth = 100
	// The overhead in bytes of one occurrence of a field, without its content, as the Go runtime
	// allocates it. Elements of growing slices count twice.
	pointerCost  = 2 * 8
	stringCost   = 2 * 16
	numberCost   = 2 * 8
	mapEntryCost = 160
	oneofCost    = 24
	optionalCost = 16
	// unknownMessageSize is the size of a message whose Go type is not known.
	unknownMessageSize = 128
)

var (
	errMalformed = errors.New("malformed message")
	errTooDeep   = errors.New("message is nested too deeply")
)

// messageLayout has what is needed to estimate the decoded size of one message type.
type messageLayout struct {
	structBytes int // the size of the message's Go struct
	fields      map[protowire.Number]fieldLayout
	// hasFleetConfig is true if a direct field of the message is a fleet configuration.
	hasFleetConfig bool
}

type fieldLayout struct {
	message         *messageLayout // the layout of the field's message type; nil for a scalar
	wireType        protowire.Type
	isStringOrBytes bool
	isList          bool
	overheadBytes   int // memory of each occurrence of the field, without its content
}

// layouts caches the layout of each message type seen so far. It is bounded by the number of types that
// are compiled in.
var layouts sync.Map // protoreflect.FullName to *messageLayout

func layoutOf(descriptor protoreflect.MessageDescriptor) *messageLayout {
	if known, ok := layouts.Load(descriptor.FullName()); ok {
		return known.(*messageLayout)
	}
	made := map[protoreflect.FullName]*messageLayout{}
	root := compileLayout(descriptor, made)
	for name, each := range made { // publish the layouts only when all are complete
		layouts.LoadOrStore(name, each)
	}
	return root
}

// compileLayout builds the layout of a message type and of the types nested in it, and records them in made.
func compileLayout(descriptor protoreflect.MessageDescriptor, made map[protoreflect.FullName]*messageLayout) *messageLayout {
	if known, ok := made[descriptor.FullName()]; ok {
		return known
	}
	s := &messageLayout{structBytes: structSize(descriptor), fields: map[protowire.Number]fieldLayout{}}
	made[descriptor.FullName()] = s
	fields := descriptor.Fields()
	for i := range fields.Len() {
		s.fields[fields.Get(i).Number()] = compileField(fields.Get(i), made)
		if inner := fields.Get(i).Message(); inner != nil && inner.FullName() == fleetConfigMessage {
			s.hasFleetConfig = true
		}
	}
	return s
}

func compileField(descriptor protoreflect.FieldDescriptor, made map[protoreflect.FullName]*messageLayout) fieldLayout {
	f := fieldLayout{isList: descriptor.IsList(), wireType: wireType(descriptor.Kind())}
	kind := descriptor.Kind()
	f.isStringOrBytes = kind == protoreflect.StringKind || kind == protoreflect.BytesKind
	isMessage := kind == protoreflect.MessageKind || kind == protoreflect.GroupKind
	if isMessage {
		f.message = compileLayout(descriptor.Message(), made)
		f.overheadBytes = f.message.structBytes
	}
	switch oneof := descriptor.ContainingOneof(); {
	case descriptor.IsMap():
		f.overheadBytes += mapEntryCost
	case f.isList && isMessage:
		f.overheadBytes += pointerCost
	case f.isList && f.isStringOrBytes:
		f.overheadBytes += stringCost
	case f.isList:
		f.overheadBytes += numberCost
	case oneof != nil && !oneof.IsSynthetic():
		f.overheadBytes += oneofCost
	case oneof != nil:
		f.overheadBytes += optionalCost
	}
	return f
}

func structSize(descriptor protoreflect.MessageDescriptor) int {
	if descriptor.IsMapEntry() {
		return 0 // a map entry's struct is included in mapEntryCost
	}
	known, err := protoregistry.GlobalTypes.FindMessageByName(descriptor.FullName())
	if err != nil {
		return unknownMessageSize
	}
	kind := reflect.TypeOf(known.Zero().Interface())
	if kind.Kind() != reflect.Pointer {
		return unknownMessageSize
	}
	return (int(kind.Elem().Size()) + 15) &^ 15
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	default:
		return protowire.VarintType
	}
}

// DecodedSize returns an upper estimate of the bytes of memory that encoded would use when decoded as
// the given message type. It stops counting once the limit is exceeded.
func DecodedSize(message proto.Message, encoded []byte, limit int) (int, error) {
	s := layoutOf(message.ProtoReflect().Descriptor())
	size, err := s.decodedSize(encoded, limit-s.structBytes, 0)
	return s.structBytes + size, err
}

// decodedSize estimates the memory of a message's decoded fields, without the struct itself.
func (s *messageLayout) decodedSize(encoded []byte, limit, depth int) (int, error) {
	if depth > maxDepth {
		return 0, errTooDeep
	}
	total := 0
	for len(encoded) > 0 && total <= limit {
		number, kind, n := protowire.ConsumeTag(encoded)
		if n < 0 {
			return 0, errMalformed
		}
		length := protowire.ConsumeFieldValue(number, kind, encoded[n:])
		if length < 0 {
			return 0, errMalformed
		}
		value := encoded[n : n+length]
		encoded = encoded[n+length:]
		f, known := s.fields[number]
		if !known || kind == protowire.StartGroupType {
			total += 2 * (n + length) // unknown fields are stored as raw bytes
			continue
		}
		cost, err := f.decodedSize(value, kind, limit-total, depth)
		if err != nil {
			return 0, err
		}
		total += cost
	}
	return total, nil
}

// decodedSize estimates the memory of one decoded occurrence of the field.
func (f fieldLayout) decodedSize(value []byte, kind protowire.Type, limit, depth int) (int, error) {
	if kind != protowire.BytesType {
		return f.overheadBytes, nil
	}
	content, _ := protowire.ConsumeBytes(value) // The caller has checked that the value is complete.
	switch {
	case f.message != nil:
		inner, err := f.message.decodedSize(content, limit-f.overheadBytes, depth+1)
		return f.overheadBytes + inner, err
	case f.isStringOrBytes:
		return f.overheadBytes + (len(content)+7)&^7, nil
	case f.isList: // a packed list: count its elements without allocating them
		return 8 * countPackedElements(content, f.wireType), nil
	}
	return 2 * len(value), nil // wrong wire type for the field: stored as raw bytes
}

func countPackedElements(content []byte, wire protowire.Type) int {
	switch wire {
	case protowire.Fixed32Type:
		return len(content) / 4
	case protowire.Fixed64Type:
		return len(content) / 8
	}
	count := 0
	for _, b := range content {
		if b < 0x80 {
			count++
		}
	}
	return count
}
