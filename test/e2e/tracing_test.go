//go:build e2e

package e2e_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// collector receives spans by OTLP.
type collector struct {
	collectorpb.UnimplementedTraceServiceServer
	mu    sync.Mutex
	spans map[*tracepb.Span]string // "REPLICA NAME NODE SUBJECT"
}

func (c *collector) Export(ctx context.Context, request *collectorpb.ExportTraceServiceRequest) (*collectorpb.ExportTraceServiceResponse, error) {
	if key := metadata.ValueFromIncomingContext(ctx, "api-key"); !slices.Equal(key, []string{"sesame"}) {
		return nil, fmt.Errorf("wrong key %q", key)
	}
	value := func(all []*commonpb.KeyValue, key string) string {
		return all[slices.IndexFunc(all, func(a *commonpb.KeyValue) bool { return a.GetKey() == key })].GetValue().GetStringValue()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, of := range request.GetResourceSpans() {
		for _, span := range of.GetScopeSpans()[0].GetSpans() {
			c.spans[span] = fmt.Sprintf("%.4s %s %s %s", value(of.GetResource().GetAttributes(), "service.instance.id"),
				span.GetName(), value(span.GetAttributes(), "slim.node"), value(span.GetAttributes(), "slim.subject"))
		}
	}
	return &collectorpb.ExportTraceServiceResponse{}, nil
}

// wantChild waits for a root span with a child that succeeded, by how their texts begin.
func (c *collector) wantChild(t *testing.T, rootText, childText string) {
	t.Helper()
	eventually(t, rootText+" leads to "+childText, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		for root, first := range c.spans {
			for child, second := range c.spans {
				if strings.HasPrefix(first, rootText) && strings.HasPrefix(second, childText) &&
					bytes.Equal(root.GetTraceId(), child.GetTraceId()) && bytes.Equal(root.GetSpanId(), child.GetParentSpanId()) {
					return child.GetStartTimeUnixNano()-root.GetStartTimeUnixNano() < uint64(clusterTime) && child.GetStatus().GetMessage() == ""
				}
			}
		}
		return false
	})
}

// The streams are on a follower, so two replicas record the spans of each trace.
func TestTraceLeadsFromOneNodeToTheOthers(t *testing.T) {
	t.Parallel()
	a, c := authority.New(t), &collector{spans: map[*tracepb.Span]string{}}
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	a.Issue(t, "collector")
	security, err := credentials.NewServerTLSFromFile(a.Path("collector.pem"), a.Path("collector.key"))
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.Creds(security))
	collectorpb.RegisterTraceServiceServer(server, c)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	replicas := process.FormCluster(t, binaries, 2, mesh+fmt.Sprintf(`
tracing: {opentelemetry: {enabled: true, grpc: {endpoint: "https://%s", headers: {api-key: sesame}, tls: {ca_source: {type: file, path: %q}}}}}`,
		listener.Addr(), a.CA()))
	replicas[1].WaitStdout(t, process.StartedLine, clusterTime)
	f := startFleet(t, replicas[1], 3, 1, 1)
	replicas[0].MustOperate(t, "status", "--wait")
	for _, step := range [][2]string{{"announce", "set routes"}, {"withdraw", "delete routes"}} {
		f.control(t, step[0], "group-1/node-1", "org/ns/traced")
		for _, group := range []string{"group-2", "group-3"} {
			c.wantChild(t, "cp-2 "+step[0]+" group-1/node-1 org/ns/traced", "cp-1 "+step[1]+" "+group+"/node-1 org/ns/traced")
		}
	}
	c.wantChild(t, "cp-2 register", "cp-1 dial link")

	server.Stop() // and nothing waits for it
	f.control(t, "announce", "group-1/node-1", "org/ns/untraced")
	f.wantDelivery(t)
	replicas[1].Stop(t)
}
