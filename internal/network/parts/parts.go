package parts

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/network/budget"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Bytes is the maximum size of a part, and of a message that is sent unsplit.
	Bytes = 64 << 10
	// MaxBytes is the maximum size of a message that is sent in parts. A node's lists of routes and
	// connections must fit into one such message.
	MaxBytes = 320 << 20
	// Timeout is the time within which all parts of a message must arrive, since its reserved memory is
	// unavailable to others meanwhile.
	Timeout = 30 * time.Second
)

var (
	// ErrOutOfOrder is returned for a part that does not fit the message being assembled.
	ErrOutOfOrder = errors.New("a part of a message is out of order")
	// ErrSlow is the error for a message whose parts did not all arrive within Timeout.
	ErrSlow = errors.New("a message in parts was not complete in time")
)

// Long reports whether a message has to be sent in parts.
func Long(message proto.Message) bool { return proto.Size(message) > Bytes }

// Of encodes a message, and returns its parts.
func Of(message proto.Message) (iter.Seq[*slimcppb.Part], error) {
	encoded, err := proto.Marshal(message)
	if err != nil {
		return nil, fmt.Errorf("message in parts: %w", err)
	}
	return func(yield func(*slimcppb.Part) bool) {
		size := uint64(len(encoded))
		for data := range slices.Chunk(encoded, Bytes) {
			if !yield(&slimcppb.Part{Size: size, Data: data}) {
				return
			}
			size = 0
		}
	}, nil
}

// Assembly reassembles the messages of one stream, one after the other. It is not safe for concurrent
// use. Close it when the stream ends.
type Assembly struct {
	memory    *budget.Memory
	maxBytes  int
	onTimeout func()

	buffer        []byte
	expectedBytes int
	releaseMemory func()
	timer         *time.Timer
}

// NewAssembly returns an Assembly for messages of up to limit bytes each. It reserves the memory for a
// whole message when the first part arrives. expired is called, from another goroutine, when a message
// is not complete within Timeout; the stream then has to end.
func NewAssembly(memory *budget.Memory, limit int, expired func()) *Assembly {
	return &Assembly{memory: memory, maxBytes: min(limit, MaxBytes), onTimeout: expired}
}

// Add appends a part. With the last part it decodes the message, and returns true. At the first part it
// blocks until there is memory for the message, or the context ends.
func (a *Assembly) Add(ctx context.Context, part *slimcppb.Part, message proto.Message) (complete bool, err error) {
	first, data := part.GetSize() != 0, part.GetData()
	switch {
	case first != (a.releaseMemory == nil), len(data) == 0, len(data) > Bytes:
		return false, ErrOutOfOrder
	case first:
		if part.GetSize() > uint64(a.maxBytes) {
			return false, fmt.Errorf("a message in parts of %d bytes, at most %d are accepted", part.GetSize(), a.maxBytes)
		}
		if err := a.beginMessage(ctx, int(part.GetSize())); err != nil {
			return false, err
		}
	}
	if len(a.buffer)+len(data) > a.expectedBytes {
		return false, ErrOutOfOrder
	}
	if a.buffer = append(a.buffer, data...); len(a.buffer) < a.expectedBytes {
		return false, nil
	}
	defer a.Close()
	if err := budget.Check(message, a.buffer); err != nil {
		return false, err
	}
	if err := proto.Unmarshal(a.buffer, message); err != nil {
		return false, fmt.Errorf("message in parts: %w", err)
	}
	return true, nil
}

// beginMessage reserves the memory for a message, and starts its timeout.
func (a *Assembly) beginMessage(ctx context.Context, size int) error {
	release, err := a.memory.Acquire(ctx, budget.Cost(size))
	if err != nil {
		return err
	}
	a.releaseMemory, a.expectedBytes = release, size
	a.buffer = make([]byte, 0, size)
	a.timer = time.AfterFunc(Timeout, a.onTimeout)
	return nil
}

// Close discards an incomplete message, and releases its memory.
func (a *Assembly) Close() {
	if a.releaseMemory == nil {
		return
	}
	a.timer.Stop()
	a.releaseMemory()
	a.buffer, a.releaseMemory = nil, nil
}
