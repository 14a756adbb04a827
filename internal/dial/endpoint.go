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

// maxMessageBytes bounds one answer. The lists of a node's connections and
// routes arrive as one message each; gRPC's default of 4 MiB is too small for a
// large node.
const maxMessageBytes = 64 << 20

// Endpoint is a gRPC server and how to talk to it.
type Endpoint struct {
	// Address is HOST:PORT or unix:///PATH.
	Address string
	// TLS is nil for plain text.
	TLS *tls.Config
	// ServerName is what the certificate has to hold, and Authority is the host that calls
	// name. Empty, each is that of the address.
	ServerName, Authority string
	// Proxy is nil for a direct connection.
	Proxy *Proxy
	// Headers are sent with each call.
	Headers map[string]string
	// Authorization is the value of the header, or empty.
	Authorization string
	UserAgent     string
}

// Dial prepares a connection; it does not block, the first call connects.
// Nothing is retried: the caller decides about a second attempt.
func (e Endpoint) Dial(more ...grpc.DialOption) (*grpc.ClientConn, error) {
	transport := insecure.NewCredentials()
	if e.TLS != nil {
		// These credentials offer h2, but do not insist on it: nodes and many TLS terminators select no protocol.
		transport = experimental.NewTLSWithALPNDisabled(e.TLS)
		if e.ServerName != "" || e.Authority != "" {
			transport = namedTLS{transport, e.ServerName, e.Address}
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
		// gRPC would use the proxy of the environment without trying a direct connection.
		grpc.WithNoProxy(),
	}, more...)
	sent := headers{}
	for name, value := range e.Headers {
		sent[strings.ToLower(name)] = value
	}
	if e.Authorization != "" {
		sent["authorization"] = e.Authorization
	}
	options = append(options, grpc.WithPerRPCCredentials(sent), grpc.WithAuthority(e.Authority))
	escaped := strings.ReplaceAll(e.Address, "%", "%25") // An IPv6 address may have a zone.
	target := "dns:///" + escaped
	if e.Proxy != nil { // It resolves the name.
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

// WrapTransport is an option of Dial for a caller that has to see the bytes of its connections. gRPC
// itself ignores it.
func WrapTransport(wrap func(credentials.TransportCredentials) credentials.TransportCredentials) grpc.DialOption {
	return transportWrapper{wrap: wrap}
}

type transportWrapper struct {
	grpc.EmptyDialOption
	wrap func(credentials.TransportCredentials) credentials.TransportCredentials
}

// namedTLS verifies a name of its own, where gRPC would verify the authority of the calls.
type namedTLS struct {
	credentials.TransportCredentials
	name, address string
}

func (n namedTLS) ClientHandshake(ctx context.Context, _ string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return n.TransportCredentials.ClientHandshake(ctx, cmp.Or(n.name, n.address), conn)
}

// headers are sent with every call, also in plain text: whether the network
// between is trusted is for whoever chose the endpoint to say.
type headers map[string]string

func (h headers) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return h, nil
}

func (h headers) RequireTransportSecurity() bool { return false }
