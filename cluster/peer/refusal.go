package peer

import (
	"context"
	"errors"
	"syscall"
	"time"
)

// Refuses reports whether nothing listens at a replica's addresses: at least one refuses the
// connection, and none accepts it or times out. An address that fails in another way is ignored, such
// as a host name that was deleted together with its container.
func (p *Port) Refuses(ctx context.Context, id string, addresses []string) bool {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	targets := p.lastIPs.dialTargets(id, addresses)
	results := make(chan error, len(targets))
	for _, to := range targets {
		go func() {
			conn, err := p.options.Dial(ctx, "tcp", to.dialAddress)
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

// Accepts reports whether a TCP connection can be opened to an address. That does not show who listens
// there. It takes at most half of the context's time, so that a dial can still find the replica elsewhere.
func (p *Port) Accepts(ctx context.Context, address string) bool {
	limit := dialTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := p.options.Dial(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
