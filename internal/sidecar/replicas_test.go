package sidecar_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/internal/sidecar"
)

var errNoSuchHost = errors.New("no such host")

func lookUp(ctx context.Context, host string) ([]string, error) {
	switch host {
	case "all":
		return []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, nil
	case "silent":
		<-ctx.Done()
	}
	return nil, errNoSuchHost
}

func TestDeadReplicasAndNameServersCostUnderASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener, server := bufconn.Listen(1<<10), grpc.NewServer()
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		options, err := sidecar.AnyOf(ctx, []string{"silent:1", "all:1", "unknown:1"}, lookUp)
		if err != nil {
			t.Fatal(err)
		}
		connection, err := grpc.NewClient("dns:///silent:1", append(options, grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
				if address != "127.0.0.3:1" {
					<-ctx.Done()
				}
				return listener.DialContext(ctx)
			}))...)
		if err != nil {
			t.Fatal(err)
		}
		defer connection.Close()
		connection.Connect()
		for state := connection.GetState(); state != connectivity.Ready; state = connection.GetState() {
			if !connection.WaitForStateChange(ctx, state) {
				t.Fatalf("the connection is %v", state)
			}
		}
		if _, err := sidecar.AnyOf(ctx, []string{"unknown:1"}, lookUp); !errors.Is(err, errNoSuchHost) {
			t.Errorf("an unknown name gives %v", err)
		}
	})
}
