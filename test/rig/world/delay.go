package world

import (
	"context"
	"net"
	"time"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

// maxChunksOnLine bounds the writes that are under way in one direction of a delayed connection.
const maxChunksOnLine = 1024

// delayed returns a dialer whose connections take some time in each direction. Their end arrives at once.
func delayed(dial dialer, delay time.Duration) dialer {
	if delay == 0 {
		return dial
	}
	return func(ctx context.Context, address string) (net.Conn, error) {
		remote, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		local, line := net.Pipe()
		open, end := context.WithCancel(context.Background())
		context.AfterFunc(open, func() { _, _ = line.Close(), remote.Close() })
		go carry(open, end, line, remote, delay)
		go carry(open, end, remote, line, delay)
		return local, nil
	}
}

// carry copies one direction of a delayed connection, and ends the connection at the first error.
func carry(open context.Context, end func(), from, to net.Conn, delay time.Duration) {
	defer end()
	type chunk struct {
		bytes []byte
		due   time.Time
	}
	chunks := make(chan chunk, maxChunksOnLine)
	defer close(chunks)
	go func() {
		for c := range chunks {
			sleep.For(open, time.Until(c.due))
			if _, err := to.Write(c.bytes); err != nil {
				end()
			}
		}
	}()
	for {
		buffer := make([]byte, 4<<10)
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		chunks <- chunk{buffer[:n], time.Now().Add(delay)}
	}
}
