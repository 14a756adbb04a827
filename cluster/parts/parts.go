// Package parts has replicas send each other long messages in pieces. So no message on
// the cluster port is long, and the memory for a long one is taken before it is read.
package parts

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// Bytes is how long a message may be that is sent as a whole, and a piece.
	Bytes = 64 << 10
	// MaxBytes bounds a message that comes in pieces: a node's lists travel in one.
	MaxBytes = 320 << 20
	// Timeout bounds the time in which all pieces of a message come: what is set aside
	// for it is missing for others.
	Timeout = 30 * time.Second
)

var (
	// ErrOutOfOrder is about a piece that does not belong where it came.
	ErrOutOfOrder = errors.New("a part of a message is out of order")
	// ErrSlow is about a message that did not come within Timeout.
	ErrSlow = errors.New("a message in parts was not complete in time")
)

// Long reports whether a message has to be sent in pieces.
func Long(message proto.Message) bool { return proto.Size(message) > Bytes }

// Of encodes a message, and returns its pieces.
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

// Assembly puts the messages of one stream together again, one after the other. It is
// for one goroutine. Close it when the stream ends.
type Assembly struct {
	memory  *budget.Memory
	limit   int
	expired func()

	whole   []byte
	size    int
	release func()
	timer   *time.Timer
}

// NewAssembly returns an assembly of messages of up to limit bytes each. It takes memory
// for a message as a whole, before it reads more than the first piece. expired is called,
// from another goroutine, when a message does not come within Timeout: the stream has to
// end.
func NewAssembly(memory *budget.Memory, limit int, expired func()) *Assembly {
	return &Assembly{memory: memory, limit: min(limit, MaxBytes), expired: expired}
}

// Add takes a piece. With the last one it decodes the message, and reports true. It
// waits while there is no memory for the message, or the context's end.
func (a *Assembly) Add(ctx context.Context, part *slimcppb.Part, message proto.Message) (complete bool, err error) {
	first, data := part.GetSize() != 0, part.GetData()
	switch {
	case first != (a.release == nil), len(data) == 0, len(data) > Bytes:
		return false, ErrOutOfOrder
	case first:
		if part.GetSize() > uint64(a.limit) {
			return false, fmt.Errorf("a message in parts of %d bytes, at most %d are accepted", part.GetSize(), a.limit)
		}
		if err := a.begin(ctx, int(part.GetSize())); err != nil {
			return false, err
		}
	}
	if len(a.whole)+len(data) > a.size {
		return false, ErrOutOfOrder
	}
	if a.whole = append(a.whole, data...); len(a.whole) < a.size {
		return false, nil
	}
	defer a.Close()
	if err := budget.Check(message, a.whole); err != nil {
		return false, err
	}
	if err := proto.Unmarshal(a.whole, message); err != nil {
		return false, fmt.Errorf("message in parts: %w", err)
	}
	return true, nil
}

// begin takes the memory for a message.
func (a *Assembly) begin(ctx context.Context, size int) error {
	release, err := a.memory.Acquire(ctx, budget.Cost(size))
	if err != nil {
		return err
	}
	a.release, a.size = release, size
	a.whole = make([]byte, 0, size)
	a.timer = time.AfterFunc(Timeout, a.expired)
	return nil
}

// Close gives up a message that is not complete.
func (a *Assembly) Close() {
	if a.release == nil {
		return
	}
	a.timer.Stop()
	a.release()
	a.whole, a.release = nil, nil
}
