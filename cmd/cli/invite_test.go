package cli

import (
	"context"
	"crypto/tls"
	"os"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/site"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

type inviter struct {
	slimcppb.UnimplementedSiteServiceServer
}

func (inviter) Invite(context.Context, *slimcppb.InviteRequest) (*slimcppb.InviteResponse, error) {
	return &slimcppb.InviteResponse{}, nil
}

func TestInviteTakesAddressesAndCAFromTheOperatorsFolder(t *testing.T) {
	isolate(t)
	clitest.WantOutcome(t, run(t, Options{}, strings.Fields("config generate cp-1 cp-2 cp-3")...), exit.Done)
	pair, err := tls.LoadX509KeyPair("slim-cluster/replicas/cp-1/server.pem", "slim-cluster/replicas/cp-1/server.key")
	if err != nil {
		t.Fatal(err)
	}
	server, listener := grpc.NewServer(grpc.Creds(credentials.NewServerTLSFromCert(&pair))), listen(t)
	slimcppb.RegisterSiteServiceServer(server, inviter{})
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	t.Setenv(client.ContextsVariable, "slim-cluster/operators/admin/contexts.yaml")
	invite := func(flags string) clitest.Outcome {
		return run(t, Options{}, strings.Fields("group invite berlin --context admin --server "+listener.Addr().String()+" "+flags)...)
	}
	want := func(flags, addresses string, authorities int, warned bool) {
		t.Helper()
		got := invite(flags)
		line, err := site.Decode(got.Stdout)
		if err != nil {
			t.Fatalf("%q: %v\n%s", flags, err, got.Stderr)
		}
		if strings.Join(line.GetAddresses(), ",") != addresses || len(line.GetAuthorities()) != authorities {
			t.Errorf("%q: the invitation has %q and %d CAs", flags, line.GetAddresses(), len(line.GetAuthorities()))
		}
		if strings.Contains(got.Stderr, "--ca-file slim-cluster/operators/admin/ca.pem") != warned {
			t.Errorf("%q: %s", flags, got.Stderr)
		}
	}
	var both []byte
	for _, name := range []string{"ca", "cluster-ca"} {
		certificate, _ := os.ReadFile("slim-cluster/" + name + ".pem")
		both = append(both, certificate...)
	}
	clitest.WriteFile(t, "both.pem", string(both))
	want("", "cp-1:50052,cp-2:50052,cp-3:50052", 1, false)
	want("--ca-file both.pem", "cp-1:50052,cp-2:50052,cp-3:50052", 2, false)
	want("--address lb:443", "lb:443", 0, true)
	want("--address lb:443 --ca-file both.pem", "lb:443", 2, false)
	clitest.WantOutcome(t, run(t, Options{}, strings.Fields("config generate --address slim-cp.example.org")...), exit.Done)
	want("", "slim-cp.example.org:50052", 1, false)

	// With another CA the command may be talking to another cluster.
	clitest.WantOutcome(t, invite("--tls.ca_file both.pem"), exit.Usage, "--address is missing")
	clitest.WriteFile(t, "slim-cluster/operators/admin/invitations.yaml", "ca_file: ca.pem")
	clitest.WantOutcome(t, invite(""), exit.Failed, "invitations.yaml has no addresses")
}
