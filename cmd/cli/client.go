package cli

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// client embeds the gRPC clients of all services of a control plane, so that the method expression
// client.Method can name any RPC.
type client struct {
	controlplanepb.ControlPlaneServiceClient
	slimcppb.ClusterServiceClient
	slimcppb.FleetServiceClient
	slimcppb.SiteServiceClient
	slimcppb.AccessServiceClient
	slimcppb.MonitorServiceClient
	slimcppb.SidecarServiceClient
	slimcppb.RowServiceClient

	server endpoint
}

func newClient(connection *grpc.ClientConn, asked endpoint) client {
	return client{
		controlplanepb.NewControlPlaneServiceClient(connection),
		slimcppb.NewClusterServiceClient(connection),
		slimcppb.NewFleetServiceClient(connection),
		slimcppb.NewSiteServiceClient(connection),
		slimcppb.NewAccessServiceClient(connection),
		slimcppb.NewMonitorServiceClient(connection),
		slimcppb.NewSidecarServiceClient(connection),
		slimcppb.NewRowServiceClient(connection),
		asked,
	}
}

// unaryMethod is a unary RPC of client, as a method expression such as client.GetNode.
type unaryMethod[Request, Response any] func(client, context.Context, *Request, ...grpc.CallOption) (*Response, error)

// fetch connects to the control plane, calls a unary RPC that reads state, and returns the response.
func fetch[Request, Response any](t *commandTree, command *cobra.Command, action string, request *Request, call unaryMethod[Request, Response]) (answer *Response, err error) {
	err = t.connect(command, 0, action, func(ctx context.Context, c client) (err error) {
		answer, err = call(c, ctx, request)
		return err
	})
	return answer, err
}

// submit calls a unary RPC that changes state, with the request id and the retry of commandTree.callForChange.
func submit[Request, Response any](t *commandTree, command *cobra.Command, action string, request *Request, call unaryMethod[Request, Response]) (answer *Response, err error) {
	err = t.callForChange(command, action, func(ctx context.Context, c client) (err error) {
		answer, err = call(c, ctx, request)
		return err
	})
	return answer, err
}

// submitAndPrint calls an RPC that changes state. On success it prints the given sentence, followed by
// any remarks (notes) in the response.
func submitAndPrint[Request, Response any](t *commandTree, command *cobra.Command, action string, request *Request, call unaryMethod[Request, Response], sentence, name string) error {
	answer, err := submit(t, command, action, request, call)
	if err != nil {
		return err
	}
	var notes []string
	if noted, ok := any(answer).(interface{ GetNotes() []string }); ok {
		notes = noted.GetNotes()
	}
	// The sentence is not abbreviated, since it quotes what the user has typed.
	text := printable(sentence) + t.unchangedRemark() + t.displayText(command.OutOrStdout(), indented("", notes))
	return writeOutput(command, text, t.format.document(t.withChanged(any(answer).(proto.Message))), []string{name})
}

// streamMethod is a method of client that answers with a stream.
type streamMethod[Request, Entry any] func(client, context.Context, *Request, ...grpc.CallOption) (grpc.ServerStreamingClient[Entry], error)

// fetchAll calls a server-streaming RPC that reads state, and returns all entries.
func fetchAll[Request, Entry any](
	t *commandTree, command *cobra.Command, action string, request *Request, call streamMethod[Request, Entry],
) (entries []*Entry, err error) {
	err = t.connect(command, 0, action, func(ctx context.Context, c client) (err error) {
		entries, err = receiveAll(call(c, ctx, request))
		return err
	})
	return entries, err
}

// readRows reads a list by RowService. slimctl uses upstream's API instead, and so does slim-cp at a
// replica that is not upgraded yet, which sets lacksRows.
func (t *commandTree) readRows(command *cobra.Command, action string, own, upstream func(context.Context, client) error) error {
	return t.connect(command, 0, action, func(ctx context.Context, c client) error {
		if t.vocabulary.isSlimCP {
			err := own(ctx, c)
			if t.lacksRows = status.Code(err) == codes.Unimplemented; !t.lacksRows {
				return err
			}
		}
		return upstream(ctx, c)
	})
}

// receiveEach blocks until it has read a stream to its end, and passes each entry to add. If err, the error
// of opening the stream, is not nil, it reads nothing.
func receiveEach[T any](stream grpc.ServerStreamingClient[T], err error, add func(*T)) error {
	if err == nil {
		err = receive(stream, func(entry *T) error {
			add(entry)
			return nil
		})
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// receiveAll is receiveEach that returns the entries.
func receiveAll[T any](stream grpc.ServerStreamingClient[T], err error) (entries []*T, _ error) {
	if err := receiveEach(stream, err, func(entry *T) { entries = append(entries, entry) }); err != nil {
		return nil, err
	}
	return entries, nil
}

// statsObserver is a gRPC stats.Handler that passes each RPC event of a connection to a function.
type statsObserver func(stats.RPCStats)

// HandleRPC implements stats.Handler.
func (o statsObserver) HandleRPC(_ context.Context, event stats.RPCStats) {
	o(event)
}

// TagRPC implements stats.Handler.
func (statsObserver) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// TagConn implements stats.Handler.
func (statsObserver) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

// HandleConn implements stats.Handler.
func (statsObserver) HandleConn(context.Context, stats.ConnStats) {}
