package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/internal/network/dial"
)

// connectTimeout is how long one of several servers has to accept a connection before the next server is tried.
const connectTimeout = 2 * time.Second

// Endpoint is a server that a command connects to, with the settings for the connection.
type Endpoint struct {
	dial.Endpoint
	// warnings are about the files from which the endpoint's settings were read.
	warnings []string
	// timeout covers connecting and the whole answer.
	timeout time.Duration
	// timeoutGiven is true if a flag or an environment variable set the timeout. It then applies to
	// slow calls too.
	timeoutGiven bool
	// isDefault is true if no flag, variable, file or context names a server.
	isDefault bool
	// deniedLocalSocket is true if this machine has a replica whose socket the user may not open.
	deniedLocalSocket bool
	// deadLocalSocket is true if the socket is there, but its replica is not running.
	deadLocalSocket bool
	// awaitsLocalSocket is true if the endpoint only stands in for that socket, which did not answer.
	awaitsLocalSocket bool
	// contextServers are those of the context that gave the endpoint its settings, or "".
	contextServers string
}

// serverPool sends calls to the first available of several endpoints. It is not safe for concurrent use.
type serverPool struct {
	endpoints   []Endpoint
	options     []grpc.DialOption
	timeout     time.Duration      // for all calls together
	connections []*grpc.ClientConn // by endpoint index; each is nil until first used
	// currentIndex is the index of the endpoint that the next call tries first: the endpoint that
	// answered or was tried last.
	currentIndex int
	// skipped are the servers that the last call tried and found unavailable.
	skipped []skippedServer
}

// skippedServer is a server that was unavailable, with its error.
type skippedServer struct {
	server Endpoint
	cause  error
}

func newServerPool(endpoints []Endpoint, limit time.Duration, options ...grpc.DialOption) *serverPool {
	return &serverPool{endpoints: endpoints, timeout: limit, options: options, connections: make([]*grpc.ClientConn, len(endpoints))}
}

func (s *serverPool) close() {
	for _, connection := range s.connections {
		if connection != nil {
			_ = connection.Close()
		}
	}
}

// current returns the endpoint that the last call reached, or tried last.
func (s *serverPool) current() Endpoint { return s.endpoints[s.currentIndex] }

// call runs a call against one server after the other, until a server is available or all have been tried.
func (s *serverPool) call(ctx context.Context, call func(context.Context, API) error) error {
	s.skipped = nil
	for {
		connection, err := s.connection(s.currentIndex)
		if err != nil {
			return err
		}
		err = call(ctx, newAPI(connection, s.current()))
		if len(s.skipped) == len(s.endpoints)-1 || ctx.Err() != nil || !shouldFailOver(err) {
			return err
		}
		s.skipped = append(s.skipped, skippedServer{s.current(), err})
		s.currentIndex = (s.currentIndex + 1) % len(s.endpoints)
	}
}

func (s *serverPool) connection(at int) (*grpc.ClientConn, error) {
	if s.connections[at] != nil {
		return s.connections[at], nil
	}
	options := slices.Clone(s.options)
	if len(s.endpoints) > 1 {
		options = append(options, grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: connectTimeout}))
	}
	connection, err := s.endpoints[at].Dial(options...)
	s.connections[at] = connection
	return connection, err
}

// shouldFailOver reports whether a call that failed with err may be tried at another replica.
func shouldFailOver(err error) bool {
	return (status.Code(err) == codes.Unavailable || errors.Is(err, ErrNoCheck)) && !errors.As(err, new(*noFailoverError))
}

// WithoutFailover marks the error of a call after which no other server may be tried.
func WithoutFailover(cause error) error { return &noFailoverError{cause} }

// noFailoverError wraps an error after which no other server is tried, because data was sent that must not
// be sent twice.
type noFailoverError struct{ cause error }

func (e *noFailoverError) Error() string              { return e.cause.Error() }
func (e *noFailoverError) Unwrap() error              { return e.cause }
func (e *noFailoverError) GRPCStatus() *status.Status { return status.Convert(e.cause) }

// SingleServerAnnotation is the cobra annotation of a command that acts on the very replica to which it
// connects, and so accepts only one server.
const SingleServerAnnotation = "about-the-replica"

// checkSingleServer returns a usage error if a command with SingleServerAnnotation is given several servers.
func checkSingleServer(command *cobra.Command, endpoints []Endpoint) error {
	if _, one := command.Annotations[SingleServerAnnotation]; !one || len(endpoints) == 1 {
		return nil
	}
	addresses := xslices.Map(endpoints, func(each Endpoint) string { return each.Address })
	return exit.UsageErrorf("%q is about the replica that is asked: name one instead of %s",
		command.CommandPath(), strings.Join(addresses, ","))
}
