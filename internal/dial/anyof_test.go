package dial

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
)

var errNoSuchHost = errors.New("no such host")

func lookUp(ctx context.Context, host string) ([]string, error) {
	switch host {
	case "all":
		return []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, nil
	case "slow":
		select {
		case <-time.After(5 * time.Second):
			return []string{"127.0.0.3"}, nil
		case <-ctx.Done():
		}
	case "dead":
		return []string{"127.0.0.1"}, nil
	case "silent":
		<-ctx.Done()
	}
	return nil, errNoSuchHost
}

func TestDeadReplicasAndNameServersCostUnderASecond(t *testing.T) {
	connects(t, time.Second, false, "silent:1", "all:1", "unknown:1")
}

func TestPatientAttemptFindsAReplicaWhoseNameIsSlow(t *testing.T) {
	connects(t, 6*time.Second, true, "dead:1", "slow:1")
}

// connects fails the test unless the one replica that lives, 127.0.0.3, is reached in time.
func connects(t *testing.T, within time.Duration, patient bool, addresses ...string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		listener, server := bufconn.Listen(1<<10), grpc.NewServer()
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		ctx, cancel := context.WithTimeout(t.Context(), within)
		defer cancel()
		options, err := anyOf(ctx, addresses, patient, lookUp)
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
		if _, err := anyOf(ctx, []string{"unknown:1"}, false, lookUp); !errors.Is(err, errNoSuchHost) {
			t.Errorf("an unknown name gives %v", err)
		}
	})
}

// namesAsked notes the name that TLS would look for in a certificate.
type namesAsked struct {
	credentials.TransportCredentials
	names chan string
}

func (n namesAsked) ClientHandshake(ctx context.Context, name string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	n.names <- name
	return n.TransportCredentials.ClientHandshake(ctx, name, conn)
}

func TestEachReplicaIsVerifiedUnderItsOwnName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener, server := bufconn.Listen(1<<10), grpc.NewServer()
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		options, err := anyOf(t.Context(), []string{"unknown:1", "all:1"}, false, lookUp)
		if err != nil {
			t.Fatal(err)
		}
		asked := namesAsked{insecure.NewCredentials(), make(chan string, 3)}
		connection, err := grpc.NewClient("dns:///unknown:1", append(options, grpc.WithTransportCredentials(asked),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))...)
		if err != nil {
			t.Fatal(err)
		}
		defer connection.Close()
		connection.Connect()
		if name := <-asked.names; name != "all:1" {
			t.Errorf("the replica is verified as %q", name)
		}
	})
}
