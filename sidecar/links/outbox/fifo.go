package outbox

import "sync"

// blockBytes is the unit in which messages are stored, and so the least that a waiting session costs.
const blockBytes = 512

type block [blockBytes]byte

// freeBlocks recycles blocks. If messages became garbage, the heap would grow to twice the pool's bound.
var freeBlocks = sync.Pool{New: func() any { return new(block) }}

// fifo is a queue of bytes that can also be shortened at its end.
type fifo struct {
	blocks []*block
	// start is the offset of the first byte in the first block.
	start, length int
}

func (f *fifo) write(p []byte) {
	for len(p) > 0 {
		end := f.start + f.length
		if end == len(f.blocks)*blockBytes {
			f.blocks = append(f.blocks, freeBlocks.Get().(*block))
		}
		n := copy(f.blocks[end/blockBytes][end%blockBytes:], p)
		f.length, p = f.length+n, p[n:]
	}
}

// read removes the first bytes, and fills p with them. p must not be longer than the queue.
func (f *fifo) read(p []byte) {
	for len(p) > 0 {
		n := copy(p, f.blocks[0][f.start:])
		f.start, f.length, p = f.start+n, f.length-n, p[n:]
		if f.start == blockBytes {
			freeBlocks.Put(f.blocks[0])
			f.blocks[0] = nil
			f.blocks, f.start = f.blocks[1:], 0
		}
	}
}

// truncate keeps only the first length bytes.
func (f *fifo) truncate(length int) {
	if f.length = length; length == 0 {
		f.start = 0
	}
	needed := (f.start + length + blockBytes - 1) / blockBytes
	for _, b := range f.blocks[needed:] {
		freeBlocks.Put(b)
	}
	clear(f.blocks[needed:])
	f.blocks = f.blocks[:needed]
}
