package budget

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// maxExpansion is how much memory a decoded message may take for each of its
	// bytes. What nodes send takes less than 5; an empty entry of a list, two bytes,
	// may take a hundred.
	maxExpansion = 8
	// expansionFloor is what any message may take.
	expansionFloor = 64 << 10
	// A fleet configuration is a list of lists of short names, and takes up to 25 times its
	// bytes. So it has a rule of its own, with a ceiling that the largest one stays below.
	fleetConfig    = "slimcp.v1.FleetConfig"
	fleetExpansion = 32
	fleetCeiling   = 16 << 20
)

// codec is gRPC's own, but for messages that grow too much when they are decoded.
type codec struct {
	encoding.CodecV2
	limit   func(protoreflect.FullName) MessageLimit // nil: messages of any length
	buffers mem.BufferPool
}

// Codec returns gRPC's codec of protobuf for servers (grpc.ForceServerCodecV2) and
// clients (grpc.ForceCodecV2). It refuses a message that would take more memory
// than 8 times its bytes (32 with a fleet configuration), before anything is allocated for it.
func Codec() encoding.CodecV2 { return LimitedCodec(nil) }

// MessageLimit bounds a message: its bytes, and the memory that it takes when it is
// decoded.
type MessageLimit struct{ Bytes, Memory int }

// LimitedCodec is Codec for messages that have limits of their own, by their type.
func LimitedCodec(limit func(protoreflect.FullName) MessageLimit) encoding.CodecV2 {
	// gRPC's own pool takes and clears 1 MiB for each message above 32 KiB.
	buffers := mem.NewTieredBufferPool(4<<10, 16<<10, 32<<10, 64<<10, 128<<10, 192<<10, 256<<10, 512<<10, 1<<20)
	return codec{CodecV2: encoding.GetCodecV2(grpcproto.Name), limit: limit, buffers: buffers}
}

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	message := messageOf(v)
	size := proto.Size(message)
	if mem.IsBelowBufferPoolingThreshold(size) {
		return c.CodecV2.Marshal(v)
	}
	buffer := c.buffers.Get(size)
	if _, err := (proto.MarshalOptions{UseCachedSize: true}).MarshalAppend((*buffer)[:0], message); err != nil {
		return nil, err
	}
	return mem.BufferSlice{mem.NewBuffer(buffer, c.buffers)}, nil
}

// Unmarshal implements encoding.CodecV2.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	message := messageOf(v)
	if message == nil || data.Len() <= 8 { // too short for any bound
		return c.CodecV2.Unmarshal(data, v)
	}
	name := message.ProtoReflect().Descriptor().FullName()
	memory := allowance(message, data.Len())
	if c.limit != nil {
		limit := c.limit(name)
		if data.Len() > limit.Bytes {
			return fmt.Errorf("%s of %d bytes, at most %d are accepted", name, data.Len(), limit.Bytes)
		}
		memory = min(memory, limit.Memory)
	}
	buffer := data.MaterializeToBuffer(c.buffers)
	defer buffer.Free()
	encoded := buffer.ReadOnlyData()
	if trimmer, ok := v.(Trimmer); ok {
		encoded = trimmer.Trim(encoded)
	}
	if err := check(message, encoded, memory); err != nil {
		return err
	}
	return proto.Unmarshal(encoded, message)
}

// Trimmer is a message whose receiver needs only a part of it.
type Trimmer interface {
	// Trim returns the bytes to decode. It must not change or keep those that it gets.
	Trim(encoded []byte) []byte
}

func messageOf(v any) proto.Message {
	switch v := v.(type) {
	case protoadapt.MessageV2:
		return v
	case protoadapt.MessageV1:
		return protoadapt.MessageV2Of(v)
	}
	return nil
}

// Check returns an error if a message of this type would take too much memory when
// it is decoded from these bytes. It allocates nothing.
func Check(message proto.Message, encoded []byte) error {
	return check(message, encoded, allowance(message, len(encoded)))
}

// allowance returns the memory that a message of so many bytes may take.
func allowance(message proto.Message, bytes int) int {
	memory := maxExpansion * bytes
	if shapeOf(message.ProtoReflect().Descriptor()).holdsFleetConfig {
		memory = max(memory, min(fleetExpansion*bytes, fleetCeiling))
	}
	return memory + expansionFloor
}

func check(message proto.Message, encoded []byte, limit int) error {
	size, err := DecodedSize(message, encoded, limit)
	if err != nil {
		return err
	}
	if size > limit {
		return fmt.Errorf("%s of %d bytes has too many entries: it would take more than %d bytes of memory",
			message.ProtoReflect().Descriptor().FullName(), len(encoded), limit)
	}
	return nil
}
