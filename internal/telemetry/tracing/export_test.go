package tracing

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

type collector struct {
	collectorpb.UnimplementedTraceServiceServer
	headers chan metadata.MD
}

func (c collector) Export(ctx context.Context, _ *collectorpb.ExportTraceServiceRequest) (*collectorpb.ExportTraceServiceResponse, error) {
	headers, _ := metadata.FromIncomingContext(ctx)
	c.headers <- headers
	return &collectorpb.ExportTraceServiceResponse{}, nil
}

func TestHeadersOfTheEnvironmentAreSent(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "x-api-key=ours")
	listener, err := net.Listen("unix", t.TempDir()+"/s")
	if err != nil {
		t.Fatal(err)
	}
	server, received := grpc.NewServer(), collector{headers: make(chan metadata.MD, 1)}
	collectorpb.RegisterTraceServiceServer(server, received)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	tracer, err := New(t.Context(), Options{Address: "unix://" + listener.Addr().String(), Headers: map[string]string{}, Ratio: 1, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	defer tracer.Close(t.Context())
	_, span := tracer.tracer.Start(t.Context(), "test")
	span.End()
	select {
	case headers := <-received.headers:
		if len(headers["x-api-key"]) != 1 {
			t.Error(headers)
		}
	case <-time.After(time.Minute):
		t.Error("nothing was exported")
	}
}
