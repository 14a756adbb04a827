package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// reopenDelay is the wait before a stream is opened again.
	reopenDelay = 250 * time.Millisecond
	// keepaliveInterval is the gRPC keepalive interval and timeout. Keepalives detect a replica that has
	// gone without closing its connection.
	keepaliveInterval = 10 * time.Second
)

// Follower keeps the streams of one command open until the command is interrupted.
type Follower struct {
	client  *Client
	command *cobra.Command
	// everOpened is true once any stream of the command has opened. From then on all its streams retry
	// transient errors. So "monitor" keeps printing a replica's log while the stream of events waits
	// for a leader.
	everOpened atomic.Bool
	mu         sync.Mutex // guards the client, and the output
}

// NewFollower returns a follower for the streams of a command.
func (c *Client) NewFollower(command *cobra.Command) *Follower {
	return &Follower{client: c, command: command}
}

// StreamReader reads one stream to its end. It calls opened when the replica has answered.
type StreamReader func(ctx context.Context, api slimcppb.MonitorServiceClient, opened func()) error

// Follow calls read in a loop, reopening the stream whenever it ends. Once a stream has opened, it
// retries transient errors, and so outlasts restarts and elections. It returns nil when the context
// ends.
func (f *Follower) Follow(ctx context.Context, action string, read StreamReader) error {
	warned, last := false, ""
	for {
		err := f.attempt(ctx, action, read, func(address string) {
			f.everOpened.Store(true)
			if warned || last != "" && last != address {
				f.Warn("%s: continuing on %s", action, address)
			}
			warned, last = false, address
		})
		sleep.For(ctx, reopenDelay)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
		case !f.everOpened.Load() || !isTransient(err):
			return err
		case !warned:
			warned = true
			f.Warn("%v; trying again", err)
		}
	}
}

// attempt opens and reads one stream. It reloads the token and the certificates, since they may expire
// before the command ends. The timeout bounds only the wait for the first answer.
func (f *Follower) attempt(ctx context.Context, action string, read StreamReader, opened func(address string)) error {
	f.mu.Lock()
	endpoints, err := f.client.Endpoints(f.command)
	f.mu.Unlock()
	if err != nil {
		return err
	}
	keepalives := grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveInterval, Timeout: keepaliveInterval})
	servers := newServerPool(endpoints, endpoints[0].timeout, keepalives)
	defer servers.close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(servers.timeout, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	err = servers.call(ctx, func(ctx context.Context, api API) error {
		return read(ctx, api, func() {
			timer.Stop()
			opened(servers.current().Address)
		})
	})
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return nil
	case errors.As(err, new(*callError)):
		return err
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	}
	return f.client.newCallError(action, servers, err)
}

// Warn prints a warning. It is safe for concurrent use.
func (f *Follower) Warn(text string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	output.Warn(f.command, fmt.Sprintf(text, args...))
}

// WithOutput calls write while no other stream of the command prints.
func (f *Follower) WithOutput(write func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return write()
}
