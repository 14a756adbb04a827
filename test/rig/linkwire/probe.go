package linkwire

import (
	"bytes"
	"io"
	"net"

	"github.com/slim-cp/slim-cp/internal/network/frames"
)

// Probe returns bytes that pass every stage of a link in either direction, and at any time. They are two
// frames of an unknown type. Each has the length of a client's preface, so the first can take its place.
func Probe() []byte {
	const size = frames.PrefaceBytes - frames.HeaderBytes
	frame := append(frames.Header{Length: size, Type: 0xf0}.AppendTo(nil), make([]byte, size)...)
	return bytes.Repeat(frame, 2)
}

// IsEchoed writes a probe, and reports whether it comes back.
func IsEchoed(conn net.Conn) bool {
	answer := make([]byte, len(Probe()))
	_, _ = conn.Write(Probe()) // The read fails too.
	_, err := io.ReadFull(conn, answer)
	return err == nil && bytes.Equal(answer, Probe())
}
