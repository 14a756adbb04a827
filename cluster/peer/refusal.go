package peer

import (
	"context"
	"errors"
	"syscall"
)

// Refuses reports whether nothing listens where a replica was: one of its addresses refuses a
// connection, and none accepts one or stays silent until the context ends. An address that fails
// in another way says nothing, such as a name that has gone with its container.
func (p *Port) Refuses(ctx context.Context, id string, addresses []string) bool {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	targets := p.resolved.targets(id, addresses)
	results := make(chan error, len(targets))
	for _, to := range targets {
		go func() {
			conn, err := p.options.Dial(ctx, "tcp", to.via)
			if err == nil {
				_ = conn.Close()
			}
			results <- err
		}()
	}
	refused := false
	for range targets {
		err := <-results
		if err == nil || ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded) {
			return false
		}
		refused = refused || errors.Is(err, syscall.ECONNREFUSED)
	}
	return refused
}
