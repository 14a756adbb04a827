package operator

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

	"github.com/slim-cp/slim-cp/internal/dev/devsocket"
)

// devFallback holds the replicas of the dev cluster that a command asks. It is decided once, so
// that a command which connects again stays with its cluster.
type devFallback struct {
	once    sync.Once
	servers []string
	console string // the URL of its console
	// notice says which cluster is asked. It is printed once, before a change or with -o wide.
	notice   string
	changing bool
}

// endpoints returns the control planes that a command asks.
func (t *tree) endpoints(command *cobra.Command) ([]endpoint, error) {
	t.connection.program = cmp.Or(t.connection.program, &tokenProgram{})
	endpoints, err := t.connection.resolve(command.Context(), command.Flags(), t.vocabulary, t.defaultServer)
	if err != nil {
		return nil, err
	}
	if !t.warned {
		t.warned = true
		warn(command, endpoints[0].doubts...)
	}
	t.dev.once.Do(func() {
		if cluster, found := devCluster(command.Context(), endpoints[0]); found {
			t.dev.servers, t.dev.console = cluster.Servers(), cluster.Console
			t.dev.notice = fmt.Sprintf("Using the dev cluster on port %d, since no server is set and %s refuses\n", cluster.Port, endpoints[0].Address)
		}
	})
	if t.dev.servers == nil {
		return endpoints, nil
	}
	if t.dev.changing || t.format == formatWide {
		fmt.Fprint(command.ErrOrStderr(), t.dev.notice)
		t.dev.notice = ""
	}
	return mapped(t.dev.servers, func(address string) endpoint {
		replica := endpoints[0]
		replica.Address, replica.Authorization = address, "" // credentials are meant for another control plane
		return replica
	}), nil
}

// devCluster returns the dev cluster that stands in for an endpoint: only for the default one,
// and only if nothing listens there.
func devCluster(ctx context.Context, usual endpoint) (devsocket.Cluster, bool) {
	if !usual.unnamed || usual.TLS != nil {
		return devsocket.Cluster{}, false
	}
	clusters := devsocket.Find(ctx)
	if len(clusters) == 0 {
		return devsocket.Cluster{}, false
	}
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", usual.Address)
	if err == nil {
		_ = conn.Close()
	}
	return clusters[0], errors.Is(err, syscall.ECONNREFUSED)
}

// DevPort returns the port of the dev cluster that slim-cp's commands ask if they are given no
// flags, and 0 if they ask none.
func DevPort(ctx context.Context) int {
	var connection connectionFlags
	flags, v := pflag.NewFlagSet("", pflag.ContinueOnError), SlimCP.vocabulary()
	connection.define(flags, v, DefaultServer)
	if endpoints, err := connection.resolve(ctx, flags, v, DefaultServer); err == nil {
		if cluster, found := devCluster(ctx, endpoints[0]); found {
			return cluster.Port
		}
	}
	return 0
}
