package dial

import (
	"cmp"
	"context"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
)

// DirectRoute is the name that Connect returns for a connection without a proxy.
const DirectRoute = "directly"

// directHeadStart is how long a direct connection is tried before the proxy is tried too. The direct
// attempt may never fail, since a firewall may drop packets silently.
const directHeadStart = 2 * time.Second

// Cluster describes how a site reaches the replicas.
type Cluster struct {
	// Addresses has the HOST:PORT of each configured replica, or one Unix socket.
	Addresses []string
	// ExtraAddresses has the HOST:PORT of further replicas, which are tried after Addresses.
	ExtraAddresses []string
	// ShuffleAll is true if ExtraAddresses have the same chance to be tried first as Addresses.
	ShuffleAll bool
	// Template has the settings that all addresses share. Its Address and Proxy are not used.
	Template Endpoint
	// Proxy is nil if the settings have no proxy block.
	Proxy *ProxySettings
	// LastRoute is how the last successful Connect reached a replica: DirectRoute, or the name that it
	// returned for the proxy. It may be empty.
	LastRoute string

	lookupHost func(context.Context, string) ([]string, error) // Tests replace the system's resolver.
}

// Connect blocks until a replica has answered, and returns the connection and how it was made: directly
// or through a proxy. Unless the settings require a proxy, it dials directly first, and then through
// the proxy from the environment.
func (c Cluster) Connect(ctx context.Context, options ...grpc.DialOption) (_ *grpc.ClientConn, how string, err error) {
	routes, err := c.dialRoutes(ctx, options)
	if err != nil {
		return nil, "", err
	}
	if c.LastRoute != "" && c.LastRoute != DirectRoute { // The last connection needed the proxy, so give the direct route no head start.
		return race(ctx, routes, 0)
	}
	return race(ctx, routes, directHeadStart)
}

// dialRoutes returns the alternatives to try: direct connections, and connections through the proxy. It
// decides for each address, since NO_PROXY may exempt only some. All addresses have the same scheme,
// and so the same proxy.
func (c Cluster) dialRoutes(ctx context.Context, options []grpc.DialOption) (routes []dialRoute, _ error) {
	var direct, proxied []string
	var through *Proxy
	var unusable error
	for _, address := range c.dialOrder() {
		to := Endpoint{Address: address, TLS: c.Template.TLS}
		proxy, err := c.Proxy.ProxyFor(ctx, to, new([]string))
		if err != nil {
			return nil, err
		}
		if proxy == nil {
			direct = append(direct, address)
			proxy, err = c.Proxy.fallbackProxy(ctx, to)
			unusable = cmp.Or(unusable, err)
		}
		if proxy != nil {
			through, proxied = proxy, append(proxied, address)
		}
	}
	if len(direct) > 0 {
		routes = append(routes, dialRoute{DirectRoute, func(ctx context.Context) (*grpc.ClientConn, error) {
			return c.connect(ctx, direct, nil, options)
		}})
	}
	if through != nil {
		routes = append(routes, dialRoute{"through the proxy " + through.address, func(ctx context.Context) (*grpc.ClientConn, error) {
			return c.connect(ctx, proxied, through, options)
		}})
	}
	if unusable != nil { // An invalid proxy variable may be meant for other programs, so it is reported only if all routes fail.
		routes = append(routes, dialRoute{"through the proxy of the environment", func(context.Context) (*grpc.ClientConn, error) {
			return nil, unusable
		}})
	}
	return routes, nil
}

func (c Cluster) connect(ctx context.Context, addresses []string, proxy *Proxy, options []grpc.DialOption) (*grpc.ClientConn, error) {
	replicas := addressRacer{template: c.Template, options: options, lookupHost: c.lookupHost}
	replicas.template.Proxy = proxy
	if replicas.lookupHost == nil {
		replicas.lookupHost = net.DefaultResolver.LookupHost
	}
	return replicas.connect(ctx, addresses)
}

// dialOrder returns each address once: Addresses in random order, then ExtraAddresses. With ShuffleAll
// the two are mixed.
func (c Cluster) dialOrder() []string {
	addresses := shuffled(c.Addresses)
	for _, address := range shuffled(c.ExtraAddresses) {
		if !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	if c.ShuffleAll {
		return shuffled(addresses)
	}
	return addresses
}
