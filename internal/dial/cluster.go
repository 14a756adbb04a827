package dial

import (
	"cmp"
	"context"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
)

// Directly describes a connection without a proxy.
const Directly = "directly"

// headStart is how long the direct route is tried alone. A firewall may drop packets in silence.
const headStart = 2 * time.Second

// Cluster is the replicas as a site reaches them.
type Cluster struct {
	// Addresses are HOST:PORT of each, or one Unix socket.
	Addresses []string
	// Further are HOST:PORT of more replicas. They are tried after the Addresses.
	Further []string
	// Equal gives the Further addresses the same chance to come first.
	Equal bool
	// Common is what they share. Its Address and Proxy are not used.
	Common Endpoint
	// Proxy is nil if the settings have no such block.
	Proxy *ProxySettings
	// LastRoute is what the last successful Connect has said of its route, if there was one.
	LastRoute string

	lookUp func(context.Context, string) ([]string, error) // Tests replace the system's resolver.
}

// Connect blocks until a replica has answered, and says by which route. Unless the settings prescribe
// a proxy, it dials directly first, and then through the proxy of the environment.
func (c Cluster) Connect(ctx context.Context, options ...grpc.DialOption) (_ *grpc.ClientConn, how string, err error) {
	routes, err := c.routes(ctx, options)
	if err != nil {
		return nil, "", err
	}
	if c.LastRoute != "" && c.LastRoute != Directly { // This site needs its proxy, and must not wait for it again.
		return race(ctx, routes, 0)
	}
	return race(ctx, routes, headStart)
}

// routes decides for each address, since NO_PROXY may name only some. They have one scheme, and so one proxy.
func (c Cluster) routes(ctx context.Context, options []grpc.DialOption) (routes []route, _ error) {
	var direct, proxied []string
	var through *Proxy
	var unusable error
	for _, address := range c.inOrder() {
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
	replicas := anyOf{common: c.Common, options: options, lookUp: c.lookUp}
	replicas.common.Proxy = proxy
	if replicas.lookUp == nil {
		replicas.lookUp = net.DefaultResolver.LookupHost
	}
	return replicas.connect(ctx, addresses)
}

// inOrder returns each address once: the configured ones in a random order, and then the further ones.
func (c Cluster) inOrder() []string {
	addresses := shuffled(c.Addresses)
	for _, address := range shuffled(c.Further) {
		if !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	if c.Equal {
		return shuffled(addresses)
	}
	return addresses
}
