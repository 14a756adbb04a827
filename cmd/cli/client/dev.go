package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/slim-cp/slim-cp/cmd/cli/dev/devsocket"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

// devFallback has the addresses of the local dev cluster that a command uses when no server is set. It
// is looked up once, so that a command which connects again stays with the same cluster.
type devFallback struct {
	once       sync.Once
	servers    []string
	consoleURL string
	// notice names the dev cluster that is used. It is printed once, before a change or with -o wide.
	notice string
}

// Endpoints returns the servers that a command connects to: the configured ones, or else the socket of
// this machine's replica, or else the default server. If the default server refuses connections and a dev
// cluster runs, it returns that cluster's replicas. It refuses a change for which it would have to guess.
func (c *Client) Endpoints(command *cobra.Command) ([]Endpoint, error) {
	c.flags.tokenProgram = cmp.Or(c.flags.tokenProgram, &tokenProgram{})
	endpoints, err := c.flags.resolve(command.Context(), command.Flags(), c.program, c.defaultServer)
	if err != nil {
		return nil, err
	}
	if !c.warnedOfFiles {
		c.warnedOfFiles = true
		output.Warn(command, endpoints[0].warnings...)
	}
	_, needsPort := command.Annotations[NeedsPortAnnotation]
	if c.program.triesLocalSocket && c.defaultServer == DefaultServer && !needsPort {
		isUnconfigured := endpoints[0].isUnconfigured()
		endpoints[0] = tryLocalSocket(command.Context(), endpoints[0])
		if isUnconfigured && c.isChange(command) {
			if err := checkOneCluster(command.Context(), endpoints[0]); err != nil {
				return nil, err
			}
		}
	}
	c.dev.once.Do(func() {
		if cluster, found := findDevCluster(command.Context(), endpoints[0]); found {
			c.dev.servers, c.dev.consoleURL = cluster.Servers(), cluster.ConsoleURL
			c.dev.notice = fmt.Sprintf("Using the dev cluster on port %d, since no server is set and %s refuses\n",
				cluster.Port, endpoints[0].Address)
		}
	})
	if c.dev.servers == nil {
		return endpoints, nil
	}
	if c.expectsChange || output.FormatOf(command) == output.Wide {
		fmt.Fprint(command.ErrOrStderr(), c.dev.notice)
		c.dev.notice = ""
	}
	return xslices.Map(c.dev.servers, func(address string) Endpoint {
		replica := endpoints[0]
		replica.Address, replica.Authorization = address, "" // The user's credentials are meant for another control plane, not the dev cluster.
		replica.awaitsLocalSocket = false
		return replica
	}), nil
}

// DevConsoleURL returns the address of the web console of the dev cluster that Endpoints has chosen, or "".
func (c *Client) DevConsoleURL() string { return c.dev.consoleURL }

// findDevCluster returns a running dev cluster to use in place of the endpoint. It does so only for the
// default endpoint without TLS, and only if that endpoint refuses connections. It never does so in place
// of this machine's replica, whose death the dev cluster's answers would hide.
func findDevCluster(ctx context.Context, usual Endpoint) (devsocket.Cluster, bool) {
	if !usual.isDefault || usual.TLS != nil || usual.deadLocalSocket {
		return devsocket.Cluster{}, false
	}
	clusters := devsocket.Find(ctx)
	if len(clusters) == 0 {
		return devsocket.Cluster{}, false
	}
	return clusters[0], errors.Is(tryPort(ctx, usual.Address), syscall.ECONNREFUSED)
}

// tryPort returns the error of a connection to an address, or nil if something listens there.
func tryPort(ctx context.Context, address string) error {
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	return err
}

// DevPort returns the port of the dev cluster that slim-cp's commands use if they are given no flags,
// or 0 if they would use no dev cluster.
func DevPort(ctx context.Context) int {
	var connection connectionFlags
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	connection.define(flags, SlimCP, DefaultServer)
	if endpoints, err := connection.resolve(ctx, flags, SlimCP, DefaultServer); err == nil {
		if cluster, found := findDevCluster(ctx, tryLocalSocket(ctx, endpoints[0])); found {
			return cluster.Port
		}
	}
	return 0
}
