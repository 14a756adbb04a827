//go:build spire

package spire_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/spiffe/go-spiffe/v2/svid/jwtsvid"
	"github.com/spiffe/go-spiffe/v2/workloadapi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var (
	programs = flag.String("spire", "", "the folder with spire-server and spire-agent")
	binaries process.Binaries
)

func program(name string) string { return filepath.Join(*programs, name) }

func TestMain(m *testing.M) {
	flag.Parse()
	var err error
	if binaries, err = process.Build(); err != nil {
		fmt.Fprintln(os.Stderr, "build the binaries:", err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// Nodes of the replica's own trust domain and of one that it is federated with register,
// each for the group of its domain only.
func TestNodesOfFederatedTrustDomains(t *testing.T) {
	t.Parallel()
	own, other := federation(t)
	replica := process.StartReplica(t, binaries, fmt.Sprintf(
		"topology: {links: [{group: \"*\", neighbors: [\"*\"]}], registration_auth: {type: spire, socket_path: %q}}\n", own.path("agent.sock")))
	conn, err := grpc.NewClient(replica.Southbound, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	ofOwn, ofOther := token(t, own), token(t, other)
	for _, c := range []struct {
		name, group, token string
		want               bool
	}{
		{"its own domain", "own", ofOwn, true},
		{"the other domain", "other", ofOther, true},
		{"a group of another domain", "own", ofOther, false},
		{"no token", "own", "", false},
	} {
		if got := register(t, conn, c.group, c.token); got != c.want {
			t.Errorf("%s: registered: %v", c.name, got)
		}
	}

	// A token outlives its entry, but only until it expires. The library allows a minute for
	// clocks that differ.
	other.ask(t, "entry", "delete", "-entryID", "workload")
	svid, err := jwtsvid.ParseInsecure(ofOther, []string{"slim"})
	if err != nil {
		t.Fatal(err)
	}
	for register(t, conn, "other", ofOther) {
		if <-time.After(time.Second); time.Since(svid.Expiry) > 70*time.Second {
			t.Fatal("the token of a removed entry is still accepted")
		}
	}
	t.Logf("the token of a removed entry was refused %v after its expiry", time.Since(svid.Expiry).Round(time.Second))
	replica.WaitLog(t, "registration refused", "expired")
}

// token returns a JWT-SVID as nodes fetch it.
func token(t *testing.T, d *domain) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startTime)
	defer cancel()
	client, err := workloadapi.New(ctx, workloadapi.WithAddr("unix://"+d.path("agent.sock")))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	for {
		svid, err := client.FetchJWTSVID(ctx, jwtsvid.Params{Audience: "slim"})
		if err == nil {
			return svid.Marshal()
		}
		select {
		case <-time.After(200 * time.Millisecond): // the entry is not there yet
		case <-ctx.Done():
			t.Fatal(err)
		}
	}
}

// register reports whether a node is registered.
func register(t *testing.T, conn *grpc.ClientConn, group, token string) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startTime)
	defer cancel()
	stream, err := controllerpb.NewControllerServiceClient(conn).OpenControlChannel(ctx, grpc.WaitForReady(true))
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.Send(&controllerpb.ControlMessage{MessageId: "1", Payload: &controllerpb.ControlMessage_RegisterNodeRequest{
		RegisterNodeRequest: &controllerpb.RegisterNodeRequest{NodeId: "node", DomainName: &group, Credentials: token},
	}}); err != nil {
		t.Log(err) // Recv has the reason
	}
	answer, err := stream.Recv()
	for err == nil && answer.GetRegisterNodeResponse() == nil {
		answer, err = stream.Recv()
	}
	return err == nil && answer.GetRegisterNodeResponse().GetSuccess()
}
