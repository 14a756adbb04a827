package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	experimental "google.golang.org/grpc/experimental/credentials"
)

// maxMessageBytes limits the size of one response. The lists of a node's connections and routes arrive
// as one message each; gRPC's default of 4 MiB is too small for a large node.
const maxMessageBytes = 64 << 20

// Endpoint is the address of a gRPC server, with the settings for connecting to it.
type Endpoint struct {
	// Address is HOST:PORT or unix:///PATH.
	Address string
	// TLS is nil for plain text.
	TLS *tls.Config
	// ServerName is the name that the server's certificate must contain. Authority is the :authority
	// header of calls. If empty, each is derived from Address.
	ServerName, Authority string
	// Proxy is nil for a direct connection.
	Proxy *Proxy
	// Headers are sent with each call.
	Headers map[string]string
	// Authorization is the value of the authorization header, or empty.
	Authorization string
	UserAgent     string
}

// Dial prepares a connection; it does not block, the first call connects.
// Nothing is retried: the caller decides about a second attempt.
func (e Endpoint) Dial(more ...grpc.DialOption) (*grpc.ClientConn, error) {
	transport := insecure.NewCredentials()
	if e.TLS != nil {
		// These credentials offer h2 by ALPN but do not require it, since nodes and many TLS
		// terminators select no protocol.
		transport = experimental.NewTLSWithALPNDisabled(e.TLS)
		if e.ServerName != "" || e.Authority != "" {
			transport = serverNameTLS{transport, e.ServerName, e.Address}
		}
	}
	for _, option := range more {
		if wrapper, ok := option.(transportWrapper); ok {
			transport = wrapper.wrap(transport)
		}
	}
	options := append([]grpc.DialOption{
		grpc.WithTransportCredentials(transport),
		grpc.WithUserAgent(e.UserAgent),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessageBytes)),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		// Turn off gRPC's own proxy support, which would use the environment's proxy without trying a
		// direct connection.
		grpc.WithNoProxy(),
	}, more...)
	sent := headerCredentials{}
	for name, value := range e.Headers {
		sent[strings.ToLower(name)] = value
	}
	if e.Authorization != "" {
		sent["authorization"] = e.Authorization
	}
	options = append(options, grpc.WithPerRPCCredentials(sent), grpc.WithAuthority(e.Authority))
	escaped := strings.ReplaceAll(e.Address, "%", "%25") // Escape the "%" before the zone of an IPv6 address.
	target := "dns:///" + escaped
	if e.Proxy != nil { // The proxy resolves the name.
		target, options = "passthrough:///"+escaped, append(options, grpc.WithContextDialer(e.Proxy.Dial))
	} else if IsUnix(e.Address) {
		target = e.Address
	}
	connection, err := grpc.NewClient(target, options...)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", e.Address, err)
	}
	return connection, nil
}

// WrapTransport returns an option for Endpoint.Dial that wraps the transport credentials, so that the
// caller can observe the bytes of its connections. gRPC itself ignores the option.
func WrapTransport(wrap func(credentials.TransportCredentials) credentials.TransportCredentials) grpc.DialOption {
	return transportWrapper{wrap: wrap}
}

type transportWrapper struct {
	grpc.EmptyDialOption
	wrap func(credentials.TransportCredentials) credentials.TransportCredentials
}

// serverNameTLS is TLS credentials that verify the server's certificate against name, or against
// address if name is empty. gRPC would verify it against the :authority of the calls.
type serverNameTLS struct {
	credentials.TransportCredentials
	name, address string
}

func (n serverNameTLS) ClientHandshake(ctx context.Context, _ string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return n.TransportCredentials.ClientHandshake(ctx, cmp.Or(n.name, n.address), conn)
}

// headerCredentials sends fixed headers with every call, even without TLS: whoever chose the endpoint
// decides whether the network is trusted.
type headerCredentials map[string]string

func (h headerCredentials) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return h, nil
}

func (h headerCredentials) RequireTransportSecurity() bool { return false }
