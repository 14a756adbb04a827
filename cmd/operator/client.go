package operator

import (
	"context"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// client has the methods of a control plane's services, so that client.Method names any of them.
type client struct {
	controlplanepb.ControlPlaneServiceClient
	slimcppb.ClusterServiceClient
	slimcppb.FleetServiceClient
	slimcppb.SiteServiceClient
	slimcppb.AccessServiceClient
}

func newClient(connection *grpc.ClientConn) client {
	return client{
		controlplanepb.NewControlPlaneServiceClient(connection),
		slimcppb.NewClusterServiceClient(connection),
		slimcppb.NewFleetServiceClient(connection),
		slimcppb.NewSiteServiceClient(connection),
		slimcppb.NewAccessServiceClient(connection),
	}
}

// needCurrent refuses a flag that a replica from before 0.3.0 would ignore. Such a replica lacks
// WhoAmI too. It counts as unavailable, since during an upgrade another one can answer.
func needCurrent(ctx context.Context, c client, flag string) error {
	_, err := c.WhoAmI(ctx, &slimcppb.WhoAmIRequest{})
	if status.Code(err) == codes.Unimplemented {
		return status.Error(codes.Unavailable, "this version of the control plane cannot answer "+flag)
	}
	return err
}

// method is a method of client that has one answer.
type method[Request, Response any] func(client, context.Context, *Request, ...grpc.CallOption) (*Response, error)

// fetch calls a method that reads the state, as tree.read does.
func fetch[Request, Response any](t *tree, command *cobra.Command, action string, request *Request, call method[Request, Response]) (answer *Response, err error) {
	err = t.read(command, action, func(ctx context.Context, connection *grpc.ClientConn) (err error) {
		answer, err = call(newClient(connection), ctx, request)
		return err
	})
	return answer, err
}

// submit calls a method that changes something, as tree.change does.
func submit[Request, Response any](t *tree, command *cobra.Command, action string, request *Request, call method[Request, Response]) (answer *Response, err error) {
	err = t.change(command, action, func(ctx context.Context, connection *grpc.ClientConn) (err error) {
		answer, err = call(newClient(connection), ctx, request)
		return err
	})
	return answer, err
}
