package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/blocking"
)

// DefaultServer is the northbound address that commands use when no server is given.
const DefaultServer = "127.0.0.1:50051"

// Client calls the control plane that the connection flags, the environment and the user's files select.
// It serves one run of one command, which may connect several times.
type Client struct {
	program       Program
	defaultServer string
	flags         connectionFlags
	dev           devFallback
	report        changeReport
	expectsChange bool   // see ExpectChange
	check         *Check // nil for a command that is not checked
	warnedOfFiles bool   // true once the warnings about the client's files are printed
}

// New returns a client for a program. It reads no file and opens no connection before the first call.
// defaultServer is asked if no flag, environment variable or file names a server.
func New(program Program, defaultServer string) *Client {
	return &Client{program: program, defaultServer: defaultServer}
}

// AddFlags defines the connection flags (--server, --timeout, --tls.*, …) in a set of flags.
func (c *Client) AddFlags(flags *pflag.FlagSet) { c.flags.define(flags, c.program, c.defaultServer) }

// Connect connects to the control plane, runs call against it and closes the connection. With several
// servers, it tries one after the other until one is available.
//
// It blocks no longer than the timeout, which covers connecting and the whole answer. A slow call
// passes a nonzero limit, which applies unless the user gave a timeout. action describes the attempt in
// errors.
func (c *Client) Connect(
	command *cobra.Command, limit time.Duration, action string, call func(context.Context, API) error, options ...grpc.DialOption,
) error {
	ask := func(ctx context.Context, servers *serverPool) error { return servers.call(ctx, call) }
	return c.connectServers(command, limit, action, ask, options...)
}

// connectServers is like Connect, but hands the whole serverPool to the function ask, which may make
// several calls.
func (c *Client) connectServers(
	command *cobra.Command, limit time.Duration, action string, ask func(context.Context, *serverPool) error, options ...grpc.DialOption,
) error {
	endpoints, err := c.Endpoints(command)
	if err != nil {
		return err
	}
	if err := checkSingleServer(command, endpoints); err != nil {
		return err
	}
	if limit == 0 || endpoints[0].timeoutGiven {
		limit = endpoints[0].timeout
	}
	ctx, cancel := context.WithTimeout(command.Context(), limit)
	defer cancel()
	var fresh staleReadInfo
	if WantsStale(command) {
		ctx, options = StaleContext(ctx), append(options, grpc.WithStatsHandler(statsObserver(fresh.record)))
	}
	if c.program.reportsChanges {
		options = append(options, grpc.WithStatsHandler(statsObserver(c.report.record)))
	}
	servers := newServerPool(endpoints, limit, options...)
	defer servers.close()
	if err := blocking.RunOrAbandon(ctx, func() error { return ask(ctx, servers) }); errors.Is(err, blocking.ErrBlocked) {
		return fmt.Errorf("%s: %w", action, err)
	} else if err != nil {
		return c.newCallError(action, servers, err)
	}
	fresh.printAge(command.ErrOrStderr())
	return nil
}

// Fetch connects to the control plane, calls a unary RPC that reads state, and returns the response.
func (c *Client) Fetch[Request, Response any](
	command *cobra.Command, action string, request *Request, call UnaryMethod[Request, Response],
) (answer *Response, err error) {
	err = c.Connect(command, 0, action, func(ctx context.Context, api API) (err error) {
		answer, err = call(api, ctx, request)
		return err
	})
	return answer, err
}

// FetchAll calls a server-streaming RPC that reads state, and returns all entries.
func (c *Client) FetchAll[Request, Entry any](
	command *cobra.Command, action string, request *Request, call StreamMethod[Request, Entry],
) (entries []*Entry, err error) {
	err = c.Connect(command, 0, action, func(ctx context.Context, api API) (err error) {
		entries, err = ReceiveAll(call(api, ctx, request))
		return err
	})
	return entries, err
}
