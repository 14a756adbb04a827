package sidecar_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/sidecar"
)

func TestSidecarReturnsAtOnceOnlyAfterAStreamThatLasted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, listener: bufconn.Listen(64 << 10), streams: make(chan *end, 64)}
		southbound, server, plain := bufconn.Listen(64<<10), grpc.NewServer(), insecure.NewCredentials()
		controllerpb.RegisterControllerServiceServer(server, r)
		go func() { _ = server.Serve(southbound) }()
		t.Cleanup(server.Stop)
		connections := make(chan *grpc.ClientConn, 64)
		r.Sidecar = sidecar.New(sidecar.Options{
			Logger: hclog.NewNullLogger(),
			Connect: func(context.Context, ...grpc.DialOption) (*grpc.ClientConn, error) {
				connection, err := grpc.NewClient("passthrough:///replica", grpc.WithTransportCredentials(plain),
					grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return southbound.DialContext(ctx) }))
				connections <- connection
				return connection, err
			},
		})
		stopped := make(chan error)
		go func() { stopped <- r.Serve(t.Context(), r.listener, grpc.Creds(plain)) }()
		t.Cleanup(func() {
			if err := <-stopped; err != nil {
				t.Error(err)
			}
		})

		node, _ := r.connect(&controllerpb.RegisterNodeRequest{})
		replica, _ := r.accept()
		for life, pauses := range map[time.Duration]bool{time.Millisecond: true, 2 * time.Second: false} {
			attach(replica, node)
			synctest.Sleep(life)
			cut := time.Now()
			_ = within(t, connections).Close()
			if replica, _ = r.accept(); time.Now().After(cut) != pauses {
				t.Errorf("after a stream of %v the sidecar is back in %v", life, time.Since(cut))
			}
		}
	})
}
