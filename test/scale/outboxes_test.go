//go:build e2e

package scale_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

const (
	acceptedLinks, stalledLinks = 200, 20
	siteWindow                  = 2 << 20
	// In each round a healthy site is sent one message, and a stalled site a burst: 64 MiB in all.
	outboxRounds, stalledBurst, outboxMessageBytes = 64, 32, 32 << 10
	// outboxTimeout bounds the life of the links, and so every wait for one.
	outboxTimeout = 5 * time.Minute
)

// BenchmarkOutboxes measures the memory of a hub's sidecar while a tenth of its sites take no messages.
// It fails if the sidecar ends, or if another site loses a message.
func BenchmarkOutboxes(b *testing.B) {
	binaries, err := process.Build()
	must.Succeed(b, err)
	b.Setenv("GOGC", "100") // The sidecar inherits both, and its memory depends on them.
	b.Setenv("GOMEMLIMIT", "")
	b.Run("unlimited", func(b *testing.B) { startBusyHub(b, binaries, binaries).measure() })
	for _, mebibytes := range []int{512, 128} {
		b.Run(fmt.Sprint(mebibytes, "MiB"), func(b *testing.B) { startBusyHub(b, binaries, binaries.LimitedTo(b, mebibytes)).measure() })
	}
}

// busyHub is a real sidecar with its links. A simulated node registers through it, a gRPC server stands
// for that node's link port, and a gRPC client for each site.
type busyHub struct {
	*testing.B
	sidecar *sidecarProcess
	admin   string
	// atNode and atSite are the two ends of each link. The stalled links come first.
	atNode []grpc.ServerStream
	atSite []grpc.ClientStream
}

func startBusyHub(b *testing.B, ofReplica, ofSidecar process.Binaries) *busyHub {
	secrets := []string{"hub: " + secretOf("hub")}
	for i := range acceptedLinks {
		secrets = append(secrets, siteGroup(i)+": "+secretOf(siteGroup(i)))
	}
	replica := process.StartReplica(b, ofReplica, fmt.Sprintf("database: {type: raft, path: %q}\n"+
		"topology: {links: [{group: hub, neighbors: ['*']}], registration_auth: {type: shared_secret, secrets: {%s}}}",
		b.TempDir(), strings.Join(secrets, ", ")))
	inner, accepted := acceptingPort(b)
	h, outer := &busyHub{B: b, admin: process.Loopback(process.FreePort(b))}, process.Loopback(process.FreePort(b))
	h.sidecar = startSidecar(b, ofSidecar, fmt.Sprintf("controller: {endpoint: 'http://%s', tls: {insecure: true}}\n"+
		"auth: {type: shared_secret, secret: %q}\nadmin: %q\nlinks: {mtls: true, listen: %q, node: %q}",
		replica.Southbound, secretOf("hub"), h.admin, outer, inner))

	options := simulator.NodeOptions{Group: "hub", ID: "node", Endpoint: inner, ExternalEndpoint: outer, TLSRequired: true}
	h.sidecar.attach(b, &options)
	node := must.Value(simulator.NewNetwork(simulator.NetworkOptions{}).NewNode(options))
	b.Cleanup(node.Kill)
	must.Succeed(b, node.Start())

	ctx, cancel := context.WithTimeout(b.Context(), outboxTimeout)
	b.Cleanup(cancel)
	for i := range acceptedLinks {
		h.atSite = append(h.atSite, dialAsSite(ctx, b, siteGroup(i), outer))
		select {
		case stream := <-accepted:
			h.atNode = append(h.atNode, stream)
		case <-ctx.Done():
			b.Fatalf("the link of %s has not reached the node", siteGroup(i))
		}
		// A large message from the site makes the link's buffers for that direction resident.
		must.Succeed(b, h.atSite[i].SendMsg(publication(0, 256<<10)))
		must.Succeed(b, h.atNode[i].RecvMsg(new(emptypb.Empty)))
	}
	return h
}

func siteGroup(i int) string { return fmt.Sprint("site-", i) }

// acceptingPort stands for the link port of a hub's node, and hands out the stream of each link.
func acceptingPort(tb testing.TB) (address string, accepted <-chan grpc.ServerStream) {
	listener, streams := must.Value(net.Listen("tcp", process.Loopback(process.FreePort(tb)))), make(chan grpc.ServerStream, acceptedLinks)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		streams <- stream
		<-stream.Context().Done()
		return nil
	}))
	go func() { _ = server.Serve(listener) }() // It ends with Stop.
	tb.Cleanup(server.Stop)
	return listener.Addr().String(), streams
}

// dialAsSite opens a link with a group's key, as soon as the hub admits it.
func dialAsSite(ctx context.Context, tb testing.TB, group, hub string) grpc.ClientStream {
	keyOf := func(group string) *linkkey.Key { return must.Value(linkkey.Derive(group, []byte(secretOf(group)))) }
	key, roots := keyOf(group), x509.NewCertPool()
	host, _ := linkkey.CertificateHost(hub)
	roots.AddCert(must.Value(x509.ParseCertificate(must.Value(key.Anchor(keyOf("hub").Public(), []string{host})))))
	secured := credentials.NewTLS(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{must.Value(key.Certificate(""))}})
	conn := must.Value(grpc.NewClient("passthrough:///"+hub, grpc.WithTransportCredentials(secured),
		grpc.WithStaticStreamWindowSize(siteWindow), grpc.WithStaticConnWindowSize(siteWindow)))
	tb.Cleanup(func() { _ = conn.Close() })
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true},
		"/dataplane.proto.v1.DataPlaneService/OpenChannel", grpc.WaitForReady(true))
	must.Succeed(tb, err)
	return stream
}

// publication returns a message of SLIM in a form that gRPC sends unchanged.
func publication(id, size int) *emptypb.Empty {
	m := linkwire.Message{
		Kind: linkwire.Data, From: simulator.FleetName("hub", 1), To: simulator.FleetName("site", 1),
		Session: 1, ID: uint64(id), Bytes: size,
	}
	wrapped := new(emptypb.Empty)
	wrapped.ProtoReflect().SetUnknown(m.Encode()[messages.PrefixBytes:])
	return wrapped
}

// round sends a message from one sender to all sites, and returns once the healthy ones have it. As in a
// node, a link without credit holds up that sender's messages for all other links. The stalled sites
// never read, so they give no credit beyond their first window.
func (h *busyHub) round(sent *emptypb.Empty) error {
	var all errgroup.Group
	for i := stalledLinks; i < acceptedLinks; i++ {
		all.Go(func() error {
			var got emptypb.Empty
			if err := h.atSite[i].RecvMsg(&got); err != nil {
				return fmt.Errorf("%s lacks its message: %w", siteGroup(i), err)
			}
			if !bytes.Equal(got.ProtoReflect().GetUnknown(), sent.ProtoReflect().GetUnknown()) {
				return fmt.Errorf("%s has got another message", siteGroup(i))
			}
			return nil
		})
	}
	for i, link := range h.atNode {
		copies := 1
		if i < stalledLinks {
			copies = stalledBurst
		}
		for range copies {
			if err := link.SendMsg(sent); err != nil {
				return fmt.Errorf("send to %s: %w", siteGroup(i), err)
			}
		}
	}
	return all.Wait()
}

func (h *busyHub) metric(name string) float64 {
	scraped, _ := scrape.Get(h, h.admin)
	value, ok := scraped.Series["slimcp_sidecar_"+name]
	if !ok {
		h.Fatalf("the sidecar does not report %s; it has ended: %t", name, h.sidecar.Exited())
	}
	return value
}

func (h *busyHub) measure() {
	const mebibyte, megabyte = 1 << 20, 1e6
	idle, _ := h.sidecar.Megabytes(h)
	var waits []float64
	var outboxes float64
	for id := range outboxRounds {
		message, begun := publication(id, outboxMessageBytes), time.Now()
		if err := h.round(message); err != nil {
			h.Fatalf("round %d: %v", id, err)
		}
		waits, outboxes = append(waits, time.Since(begun).Seconds()*1000), max(outboxes, h.metric("outbox_memory_bytes"))
	}
	if links := h.metric("links_connections"); links != acceptedLinks {
		h.Errorf("%v links are left, want %d", links, acceptedLinks)
	}
	dropped := h.metric("outbox_dropped_total")
	if dropped == 0 {
		h.Error("nothing was dropped, so the load has not filled the outboxes")
	}
	_, peak := h.sidecar.Megabytes(h)
	fmt.Printf("%s: each of %d healthy sites has got its %d messages\n", h.Name(), acceptedLinks-stalledLinks, outboxRounds)
	for _, f := range []figure{
		{"resident memory with idle links, MiB", idle * megabyte / mebibyte},
		{"peak resident memory, MiB", peak * megabyte / mebibyte},
		{"most memory of the outboxes after a round, MiB", outboxes / mebibyte},
		{"their bound, MiB", h.metric("outbox_limit_bytes") / mebibyte},
		{"messages sent to stalled sites", stalledLinks * outboxRounds * stalledBurst},
		{"messages dropped", dropped},
		{"wait of the last healthy site in a round, median, ms", percentile(waits, 50)},
		{"wait of the last healthy site in a round, p90, ms", percentile(waits, 90)},
		{"wait of the last healthy site in a round, longest, ms", percentile(waits, 100)},
	} {
		fmt.Printf("  %-58s %10.0f\n", f.what, f.value)
	}
}
