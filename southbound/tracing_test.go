package southbound_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/internal/telemetry/tracing"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound"
)

// withdrawalCollector passes on the subject of each span of a withdrawal.
type withdrawalCollector struct {
	collectorpb.UnimplementedTraceServiceServer
	subjects chan string
}

func (c withdrawalCollector) Export(_ context.Context, request *collectorpb.ExportTraceServiceRequest) (*collectorpb.ExportTraceServiceResponse, error) {
	for _, span := range request.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans() {
		for _, attribute := range span.GetAttributes() {
			if span.GetName() == "withdraw" && attribute.GetKey() == "slim.subject" {
				c.subjects <- attribute.GetValue().GetStringValue()
			}
		}
	}
	return &collectorpb.ExportTraceServiceResponse{}, nil
}

func TestTraceNamesNoDroppedChange(t *testing.T) {
	listener, err := net.Listen("unix", t.TempDir()+"/s")
	if err != nil {
		t.Fatal(err)
	}
	server, collector := grpc.NewServer(), withdrawalCollector{subjects: make(chan string, 1)}
	collectorpb.RegisterTraceServiceServer(server, collector)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	tracer, err := tracing.New(t.Context(), tracing.Options{Address: "unix://" + listener.Addr().String(), Ratio: 1, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	defer tracer.Close(t.Context())

	runWith(t, southbound.Options{Tracer: tracer}, func(t *testing.T, r *rig) {
		r.setLimits(&slimcppb.Limits{NamesPerNode: 1})
		n := r.join("a", "1")
		n.announce("first")
		synctest.Wait()
		n.say(&controllerpb.ConfigurationCommand{RoutesToSet: routes("dropped"), RoutesToDelete: routes("first")})
		r.wantLimited("names_per_node", 1)
	})

	select {
	case subject := <-collector.subjects:
		if want := name("first").String(); subject != want {
			t.Errorf("the trace of the withdrawal names %s, want %s", subject, want)
		}
	case <-time.After(time.Minute):
		t.Error("no withdrawal was traced")
	}
}
