package sleep

import (
	"context"
	"time"
)

// For waits for a time; false if the context ended first.
func For(ctx context.Context, pause time.Duration) bool {
	select {
	case <-time.After(pause):
		return true
	case <-ctx.Done():
		return false
	}
}
