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
	// maxExpansion is how many bytes of memory a decoded message may use per encoded byte. Messages
	// from nodes use less than 5; an empty list entry, two bytes on the wire, may use a hundred.
	maxExpansion = 8
	// baseAllowanceBytes is the memory that every decoded message may use in addition, whatever its size.
	baseAllowanceBytes = 64 << 10
	// A FleetConfig message consists of lists of lists of short names, and grows up to 25 times when
	// decoded. So it has its own expansion factor, and a memory cap that the largest configuration
	// stays below.
	fleetConfigMessage   = "slimcp.v1.FleetConfig"
	fleetExpansion       = 32
	maxFleetConfigMemory = 16 << 20
)

// codec wraps gRPC's protobuf codec, and rejects messages that would use too much memory when decoded.
type codec struct {
	encoding.CodecV2
	limitFor func(protoreflect.FullName) MessageLimit // the limit per message type; nil: messages of any length
	buffers  mem.BufferPool
}

// Codec returns a protobuf codec for gRPC servers (grpc.ForceServerCodecV2) and clients
// (grpc.ForceCodecV2). It rejects a message whose decoded form would use more than 8 times its encoded
// size (32 times with a fleet configuration), before anything is allocated for it.
func Codec() encoding.CodecV2 { return LimitedCodec(nil) }

// MessageLimit bounds a message's encoded size (Bytes) and its decoded size (Memory), both in bytes.
type MessageLimit struct{ Bytes, Memory int }

// LimitedCodec is like Codec, but also enforces the limit that the given function returns for each message type.
func LimitedCodec(limit func(protoreflect.FullName) MessageLimit) encoding.CodecV2 {
	// Use finer buffer sizes than gRPC's default pool, which allocates and clears 1 MiB for each
	// message above 32 KiB.
	buffers := mem.NewTieredBufferPool(4<<10, 16<<10, 32<<10, 64<<10, 128<<10, 192<<10, 256<<10, 512<<10, 1<<20)
	return codec{CodecV2: encoding.GetCodecV2(grpcproto.Name), limitFor: limit, buffers: buffers}
}

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	message := asProtoMessage(v)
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
	message := asProtoMessage(v)
	if message == nil || data.Len() <= 8 { // too short to exceed any limit
		return c.CodecV2.Unmarshal(data, v)
	}
	name := message.ProtoReflect().Descriptor().FullName()
	memory := allowedMemory(message, data.Len())
	if c.limitFor != nil {
		limit := c.limitFor(name)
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
	if err := checkDecodedSize(message, encoded, memory); err != nil {
		return err
	}
	return proto.Unmarshal(encoded, message)
}

// Trimmer is implemented by a message whose receiver needs only a part of it, so that the rest is
// dropped before decoding.
type Trimmer interface {
	// Trim returns the bytes to decode. It must not modify or retain encoded.
	Trim(encoded []byte) []byte
}

func asProtoMessage(v any) proto.Message {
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
	return checkDecodedSize(message, encoded, allowedMemory(message, len(encoded)))
}

// allowedMemory returns how many bytes a message of the given encoded size may use when decoded.
func allowedMemory(message proto.Message, bytes int) int {
	memory := maxExpansion * bytes
	if layoutOf(message.ProtoReflect().Descriptor()).hasFleetConfig {
		memory = max(memory, min(fleetExpansion*bytes, maxFleetConfigMemory))
	}
	return memory + baseAllowanceBytes
}

func checkDecodedSize(message proto.Message, encoded []byte, limit int) error {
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
