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

// stagger is the head start of one address over the next. Most attempts succeed within it, so that a
// sidecar costs one replica a handshake, and not all of them.
const stagger = 250 * time.Millisecond

// anyOf connects to the first of several addresses that answers.
//
// gRPC could be given the list, but it dials no address a second time while another one hangs. Here
// each name and each IP address has attempts of its own, so one that is silent delays no other.
type anyOf struct {
	// common is how each address is dialled. Its Address is not used.
	common  Endpoint
	options []grpc.DialOption
	lookUp  func(context.Context, string) ([]string, error)
}

// connect starts with the first address. Each is HOST:PORT or a Unix socket.
func (a anyOf) connect(ctx context.Context, addresses []string) (*grpc.ClientConn, error) {
	return firstOf(ctx, addresses, a.connectName)
}

// connectName connects to any IP address of a name. A proxy resolves the name by itself.
func (a anyOf) connectName(ctx context.Context, address string) (*grpc.ClientConn, error) {
	to := a.common
	to.Address = address
	if IsUnix(address) || to.Proxy != nil {
		return connectReady(ctx, to, a.options)
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	ips, err := a.lookUp(ctx, host)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return firstOf(ctx, shuffled(ips), func(ctx context.Context, ip string) (*grpc.ClientConn, error) {
		resolved := manual.NewBuilderWithScheme("dns")
		resolved.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: net.JoinHostPort(ip, port), ServerName: address}}})
		return connectReady(ctx, to, append(slices.Clone(a.options), grpc.WithResolvers(resolved)))
	})
}

// firstOf races the attempts for some targets.
func firstOf(ctx context.Context, targets []string, connect func(context.Context, string) (*grpc.ClientConn, error)) (*grpc.ClientConn, error) {
	routes := make([]route, len(targets))
	for i, target := range targets {
		routes[i] = route{target, func(ctx context.Context) (*grpc.ClientConn, error) { return connect(ctx, target) }}
	}
	connection, _, err := race(ctx, routes, stagger)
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
			// gRPC tells the reason only to a call, which fails without being sent.
			_, err := connection.NewStream(ctx, &grpc.StreamDesc{}, "/grpc.health.v1.Health/Check")
			return err
		case !connection.WaitForStateChange(ctx, state):
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}
