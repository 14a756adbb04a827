package dial

import (
	"cmp"
	"context"
	"net"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"
)

// Directly describes a connection without a proxy.
const Directly = "directly"

// Cluster is the replicas as a site reaches them.
type Cluster struct {
	// Addresses are HOST:PORT of each, or one Unix socket.
	Addresses []string
	// Common is what they share. Its Address and Proxy are not used.
	Common Endpoint
	// Proxy is nil if the settings have no such block.
	Proxy *ProxySettings
	// Patient waits longer for names that are slow to resolve. It is for the attempt after a failure.
	Patient bool

	lookUp func(context.Context, string) ([]string, error) // Tests replace the system's resolver.
}

// Connect blocks until a replica has answered, and says by which route. Unless the settings prescribe
// a proxy, it dials directly first, and then through the proxy of the environment.
func (c Cluster) Connect(ctx context.Context, options ...grpc.DialOption) (_ *grpc.ClientConn, how string, err error) {
	routes, err := c.routes(ctx, options)
	if err != nil {
		return nil, "", err
	}
	if len(routes) != 1 {
		return race(ctx, routes)
	}
	connection, err := routes[0].connect(ctx)
	return connection, routes[0].name, err
}

// routes decides for each address, since NO_PROXY may name only some. They have one scheme, and so one proxy.
func (c Cluster) routes(ctx context.Context, options []grpc.DialOption) (routes []route, _ error) {
	var direct, proxied []string
	var through *Proxy
	var unusable error
	for _, address := range c.Addresses {
		to := Endpoint{Address: address, TLS: c.Common.TLS}
		proxy, err := c.Proxy.For(ctx, to, new([]string))
		if err != nil {
			return nil, err
		}
		if proxy == nil {
			direct = append(direct, address)
			proxy, err = c.Proxy.fallback(ctx, to)
			unusable = cmp.Or(unusable, err)
		}
		if proxy != nil {
			through, proxied = proxy, append(proxied, address)
		}
	}
	if len(direct) > 0 {
		routes = append(routes, route{Directly, func(ctx context.Context) (*grpc.ClientConn, error) {
			return c.connect(ctx, direct, nil, options)
		}})
	}
	if through != nil {
		routes = append(routes, route{"through the proxy " + through.address, func(ctx context.Context) (*grpc.ClientConn, error) {
			return c.connect(ctx, proxied, through, options)
		}})
	}
	if unusable != nil { // The variable may be meant for other programs, so it matters only if all else fails.
		routes = append(routes, route{"through the proxy of the environment", func(context.Context) (*grpc.ClientConn, error) {
			return nil, unusable
		}})
	}
	return routes, nil
}

func (c Cluster) connect(ctx context.Context, addresses []string, proxy *Proxy, options []grpc.DialOption) (*grpc.ClientConn, error) {
	first := c.Common
	first.Address, first.Proxy = addresses[0], proxy
	if !IsUnix(first.Address) {
		lookUp := c.lookUp
		if proxy != nil {
			lookUp = nil
		} else if lookUp == nil {
			lookUp = net.DefaultResolver.LookupHost
		}
		spread, err := anyOf(ctx, addresses, c.Patient, lookUp)
		if err != nil {
			return nil, status.Error(codes.Unavailable, err.Error())
		}
		options = slices.Concat(options, spread)
	}
	connection, err := first.Dial(options...)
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
