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

// NoCompression makes a server reject compressed messages without decompressing them. Any package can
// register a compressor for the whole process, and this is the only per-server option that overrides it.
func NoCompression() grpc.ServerOption {
	return grpc.RPCDecompressor(rejectingDecompressor{}) //nolint:staticcheck // nothing else does it
}
