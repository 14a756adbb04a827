package dial

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/grpc/status"
)

// attemptStagger is the delay between the attempts to connect to two addresses. Most attempts succeed within
// it, so a sidecar usually starts a handshake with only one replica.
const attemptStagger = 250 * time.Millisecond

// addressRacer connects to the first of several addresses that answers.
//
// gRPC could be given the list, but it dials no address a second time while another one hangs. Here
// each name and each IP address is attempted independently, so an unresponsive address delays no other.
type addressRacer struct {
	// template has the settings with which each address is dialled. Its Address is not used.
	template   Endpoint
	options    []grpc.DialOption
	lookupHost func(context.Context, string) ([]string, error)
}

// connect returns a connection to the first address that answers, and starts its attempts in the given
// order. Each address is HOST:PORT or a Unix socket.
func (a addressRacer) connect(ctx context.Context, addresses []string) (*grpc.ClientConn, error) {
	return raceTargets(ctx, addresses, a.connectName)
}

// connectName resolves a host name and connects to any of its IP addresses. With a proxy, the proxy
// resolves the name.
func (a addressRacer) connectName(ctx context.Context, address string) (*grpc.ClientConn, error) {
	to := a.template
	to.Address = address
	if IsUnix(address) || to.Proxy != nil {
		return connectReady(ctx, to, a.options)
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	ips, err := a.lookupHost(ctx, host)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return raceTargets(ctx, shuffled(ips), func(ctx context.Context, ip string) (*grpc.ClientConn, error) {
		resolved := manual.NewBuilderWithScheme("dns")
		resolved.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: net.JoinHostPort(ip, port), ServerName: address}}})
		return connectReady(ctx, to, append(slices.Clone(a.options), grpc.WithResolvers(resolved)))
	})
}

// raceTargets makes staggered attempts to connect to the targets, and returns the first connection that succeeds.
func raceTargets(ctx context.Context, targets []string, connect func(context.Context, string) (*grpc.ClientConn, error)) (*grpc.ClientConn, error) {
	routes := make([]dialRoute, len(targets))
	for i, target := range targets {
		routes[i] = dialRoute{target, func(ctx context.Context) (*grpc.ClientConn, error) { return connect(ctx, target) }}
	}
	connection, _, err := race(ctx, routes, attemptStagger)
	return connection, err
}

// shuffled returns a copy in a random order, which spreads the sidecars over the replicas.
func shuffled(values []string) []string {
	values = slices.Clone(values)
	rand.Shuffle(len(values), func(i, j int) { values[i], values[j] = values[j], values[i] })
	return values
}

func connectReady(ctx context.Context, to Endpoint, options []grpc.DialOption) (*grpc.ClientConn, error) {
	connection, err := to.Dial(options...)
	if err != nil {
		return nil, err
	}
	if err := awaitReady(ctx, connection); err != nil {
		_ = connection.Close()
		return nil, err
	}
	return connection, nil
}

// awaitReady waits for the handshakes of TLS and HTTP/2, since a firewall may accept TCP itself.
func awaitReady(ctx context.Context, connection *grpc.ClientConn) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		connection.Connect()
		switch state := connection.GetState(); {
		case state == connectivity.Ready:
			return nil
		case state == connectivity.TransientFailure:
			// gRPC reveals why a connection failed only to a call, so start one. It fails without being sent.
			_, err := connection.NewStream(ctx, &grpc.StreamDesc{}, "/grpc.health.v1.Health/Check")
			return err
		case !connection.WaitForStateChange(ctx, state):
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}
