package client

import (
	"context"

	"google.golang.org/grpc"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// API embeds the gRPC clients of all services of a control plane, so that the method expression
// API.Method can name any RPC.
type API struct {
	controlplanepb.ControlPlaneServiceClient
	slimcppb.ClusterServiceClient
	slimcppb.FleetServiceClient
	slimcppb.SiteServiceClient
	slimcppb.AccessServiceClient
	slimcppb.MonitorServiceClient
	slimcppb.SidecarServiceClient
	slimcppb.RowServiceClient
	slimcppb.ChangeServiceClient

	server Endpoint
}

func newAPI(connection *grpc.ClientConn, asked Endpoint) API {
	return API{
		controlplanepb.NewControlPlaneServiceClient(connection),
		slimcppb.NewClusterServiceClient(connection),
		slimcppb.NewFleetServiceClient(connection),
		slimcppb.NewSiteServiceClient(connection),
		slimcppb.NewAccessServiceClient(connection),
		slimcppb.NewMonitorServiceClient(connection),
		slimcppb.NewSidecarServiceClient(connection),
		slimcppb.NewRowServiceClient(connection),
		slimcppb.NewChangeServiceClient(connection),
		asked,
	}
}

// UnaryMethod is a unary RPC of API, as a method expression such as API.GetNode.
type UnaryMethod[Request, Response any] func(API, context.Context, *Request, ...grpc.CallOption) (*Response, error)

// StreamMethod is a method of API that answers with a stream.
type StreamMethod[Request, Entry any] func(API, context.Context, *Request, ...grpc.CallOption) (grpc.ServerStreamingClient[Entry], error)
