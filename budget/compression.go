package budget

import (
	"errors"
	"io"

	"google.golang.org/grpc"
)

// rejectingDecompressor is a gRPC decompressor that rejects every message.
type rejectingDecompressor struct{}

var errCompressed = errors.New("compressed messages are not taken")

func (rejectingDecompressor) Do(io.Reader) ([]byte, error) { return nil, errCompressed }
func (rejectingDecompressor) Type() string                 { return "gzip" }

// NoCompression makes a server reject compressed messages without decompressing them. The compressors
// that replicas use among each other are registered for the whole process, and this is the only
// per-server option that overrides them.
func NoCompression() grpc.ServerOption {
	return grpc.RPCDecompressor(rejectingDecompressor{}) //nolint:staticcheck // nothing else does it
}
