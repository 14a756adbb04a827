package northbound

import (
	"context"
	"slices"

	"google.golang.org/grpc"
)

type (
	// requestReceiver reads and decodes a request.
	requestReceiver = func(request any) error
	// callHandler answers a call.
	callHandler func(ctx context.Context, receive requestReceiver) error
	// interceptor wraps a handler. Unlike gRPC's interceptors it runs before the request is read, so a
	// call that it refuses costs little.
	interceptor func(ctx context.Context, method string, receive requestReceiver, handle callHandler) error
)

// interceptingServer is a server whose calls go through interceptors, from the first to the last.
type interceptingServer struct {
	*grpc.Server
	chain []interceptor
}

// RegisterService implements grpc.ServiceRegistrar.
func (i interceptingServer) RegisterService(description *grpc.ServiceDesc, implementation any) {
	for _, around := range slices.Backward(i.chain) {
		description = intercept(description, around)
	}
	i.Server.RegisterService(description, implementation)
}

// serverStreamRegistrar registers services whose server-streaming calls go through one more
// interceptor, after all others.
type serverStreamRegistrar struct {
	grpc.ServiceRegistrar
	interceptor interceptor
}

// RegisterService implements grpc.ServiceRegistrar.
func (a serverStreamRegistrar) RegisterService(description *grpc.ServiceDesc, implementation any) {
	changed := intercept(description, a.interceptor)
	changed.Methods = description.Methods
	for i, stream := range description.Streams {
		if !stream.ServerStreams {
			changed.Streams[i] = stream
		}
	}
	a.ServiceRegistrar.RegisterService(changed, implementation)
}

// intercept returns a service whose calls, unary or not, go through an interceptor.
func intercept(description *grpc.ServiceDesc, around interceptor) *grpc.ServiceDesc {
	changed := *description
	changed.Methods, changed.Streams = slices.Clone(description.Methods), slices.Clone(description.Streams)
	for i, method := range description.Methods {
		name := "/" + description.ServiceName + "/" + method.MethodName
		changed.Methods[i].Handler = func(service any, ctx context.Context, receive requestReceiver, inner grpc.UnaryServerInterceptor) (response any, err error) {
			err = around(ctx, name, receive, func(ctx context.Context, receive requestReceiver) (err error) {
				response, err = method.Handler(service, ctx, receive, inner)
				return err
			})
			return response, err
		}
	}
	for i, method := range description.Streams {
		name := "/" + description.ServiceName + "/" + method.StreamName
		changed.Streams[i].Handler = func(service any, stream grpc.ServerStream) error {
			return around(stream.Context(), name, stream.RecvMsg, func(ctx context.Context, receive requestReceiver) error {
				return method.Handler(service, &interceptedStream{stream, ctx, receive})
			})
		}
	}
	return &changed
}

type interceptedStream struct {
	grpc.ServerStream
	ctx     context.Context
	receive requestReceiver
}

func (s *interceptedStream) Context() context.Context  { return s.ctx }
func (s *interceptedStream) RecvMsg(request any) error { return s.receive(request) }
