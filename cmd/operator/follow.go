package operator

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
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// reopenPause is the wait before a stream is opened again.
	reopenPause = 250 * time.Millisecond
	// pingInterval finds a replica that has gone without closing its connection.
	pingInterval = 10 * time.Second
)

// follower keeps the streams of one command open until the command is interrupted.
type follower struct {
	tree    *tree
	command *cobra.Command
	// reached: a stream has opened. So the log of a replica goes on while its events wait
	// for a leader.
	reached atomic.Bool
	mu      sync.Mutex // guards the tree's connection flags, and the output
}

// streamReader reads one stream to its end. It calls opened when the replica has answered.
type streamReader func(ctx context.Context, client slimcppb.MonitorServiceClient, opened func()) error

// follow reads one stream after the other. Once one has opened, it outlasts restarts and
// elections. It returns nil when the context ends.
func (f *follower) follow(ctx context.Context, action string, read streamReader) error {
	warned, last := false, ""
	for {
		err := f.attempt(ctx, action, read, func(address string) {
			f.reached.Store(true)
			if warned || last != "" && last != address {
				f.warn("%s: continuing on %s", action, address)
			}
			warned, last = false, address
		})
		sleep.For(ctx, reopenPause)
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
		case !f.reached.Load() || !passing(err):
			return err
		case !warned:
			warned = true
			f.warn("%v; trying again", err)
		}
	}
}

// attempt reads the token and the certificates anew: they may expire before the command ends.
// The timeout bounds the wait for the first answer.
func (f *follower) attempt(ctx context.Context, action string, read streamReader, opened func(address string)) error {
	t := f.tree
	f.mu.Lock()
	endpoints, err := t.endpoints(f.command)
	f.mu.Unlock()
	if err != nil {
		return err
	}
	servers := newServers(endpoints, endpoints[0].timeout, grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval, Timeout: pingInterval}))
	defer servers.close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(servers.limit, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	err = servers.call(ctx, func(ctx context.Context, c client) error {
		err := read(ctx, c, func() {
			timer.Stop()
			opened(servers.asked().Address)
		})
		if status.Code(err) == codes.Unimplemented { // during an upgrade, another replica can
			return status.Error(codes.Unavailable, "this version of the control plane cannot be followed")
		}
		return err
	})
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return nil
	case errors.As(err, new(*callError)):
		return err
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	}
	return t.newCallError(action, servers, err)
}

func (f *follower) warn(text string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	warn(f.command, fmt.Sprintf(text, args...))
}

// receive hands over each message of a stream, until the stream or take fails.
func receive[T any](stream grpc.ServerStreamingClient[T], take func(*T) error) error {
	for {
		message, err := stream.Recv()
		if err == nil {
			err = take(message)
		}
		if err != nil {
			return err
		}
	}
}
