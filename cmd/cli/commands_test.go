package cli

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// TestSpellings checks that each spelling of a command reaches its method with
// the right request.
func TestSpellings(t *testing.T) {
	var (
		node   = &controlplanepb.Node{Id: "x/y"}
		routes = &controlplanepb.RouteListRequest{SrcNodeId: "a/1", DestNodeId: "b/1"}
		links  = &controlplanepb.LinkListRequest{SrcNodeId: "a/1", DestNodeId: "b/1"}
	)
	cases := []struct {
		dialect Dialect
		line    string
		method  string
		request proto.Message
	}{
		{Slimctl, "controller node list", "ListNodes", &controlplanepb.NodeListRequest{}},
		{Slimctl, "c n ls", "ListNodes", &controlplanepb.NodeListRequest{}},
		{Slimctl, "ctrl nodes list", "ListNodes", &controlplanepb.NodeListRequest{}},
		{Slimctl, "c instance list", "ListNodes", &controlplanepb.NodeListRequest{}},
		{Slimctl, "c connection list --node-id x/y", "ListConnections", node},
		{Slimctl, "c conn ls -n x/y", "ListConnections", node},
		{Slimctl, "c route list", "ListRoutes", &controlplanepb.RouteListRequest{}},
		{Slimctl, "c route ls -o a/1 -t b/1", "ListRoutes", routes},
		{Slimctl, "c route ls --origin-node-id a/1 --target-node-id=b/1 --all", "ListRoutes", routes},
		{Slimctl, "c route ls -n x/y", "ListNodeRoutes", node},
		{Slimctl, "c link ls -o a/1 -t b/1 -a", "ListLinks", links},
		{Slimctl, "c link list --origin-node-id a/1 --target-node-id b/1", "ListLinks", links},
		{Slimctl, "c segment ls", "ListSegments", &controlplanepb.SegmentListRequest{}},
		{Slimctl, "c link add a b", "AddTopologyLink", &controlplanepb.AddTopologyLinkRequest{DomainA: "a", DomainB: "b", Segment: "default"}},
		{Slimctl, "c link add a b -s x", "AddTopologyLink", &controlplanepb.AddTopologyLinkRequest{DomainA: "a", DomainB: "b", Segment: "x"}},
		{Slimctl, "c link rm a b", "RemoveTopologyLink", &controlplanepb.RemoveTopologyLinkRequest{DomainA: "a", DomainB: "b", Segment: "default"}},
		{Slimctl, "c link remove --segment x a b", "RemoveTopologyLink", &controlplanepb.RemoveTopologyLinkRequest{DomainA: "a", DomainB: "b", Segment: "x"}},
		{Slimctl, "c segment add x", "AddSegment", &controlplanepb.AddSegmentRequest{Name: "x"}},
		{Slimctl, "c segment rm x", "RemoveSegment", &controlplanepb.RemoveSegmentRequest{Name: "x"}},
		{Slimctl, "c domain add x s3cret", "AddDomain", &controlplanepb.AddDomainRequest{DomainName: "x", Secret: "s3cret"}},
		{Slimctl, "c domain remove x", "RemoveDomain", &controlplanepb.RemoveDomainRequest{DomainName: "x"}},
		{Slimctl, "c domain rm x", "RemoveDomain", &controlplanepb.RemoveDomainRequest{DomainName: "x"}},
		{Slimctl, "c group add x s3cret", "AddGroup", &controlplanepb.AddDomainRequest{DomainName: "x", Secret: "s3cret"}},
		{Slimctl, "c group rm x", "RemoveGroup", &controlplanepb.RemoveDomainRequest{DomainName: "x"}},
		{SlimCP, "link add a b -s x -o json", "AddTopologyLink", &controlplanepb.AddTopologyLinkRequest{DomainA: "a", DomainB: "b", Segment: "x"}},
		{SlimCP, "link rm a b", "RemoveTopologyLink", &controlplanepb.RemoveTopologyLinkRequest{DomainA: "a", DomainB: "b", Segment: "default"}},
		{SlimCP, "segment remove x", "RemoveSegment", &controlplanepb.RemoveSegmentRequest{Name: "x"}},
		{SlimCP, "group add x s3cret", "SetSecret", &slimcppb.SetSecretRequest{Group: "x", Secret: "s3cret"}},
		{SlimCP, "group add x s3cret --force", "SetSecret", &slimcppb.SetSecretRequest{Group: "x", Secret: "s3cret", Force: true}},
		{SlimCP, "group remove x", "RemoveSecret", &slimcppb.RemoveSecretRequest{Group: "x"}},
		{SlimCP, "explain link a b", "ExplainLink", &slimcppb.ExplainLinkRequest{GroupA: "a", GroupB: "b"}},
		{SlimCP, "explain route org/ns/app a -o yaml", "ExplainRoute", &slimcppb.ExplainRouteRequest{Name: "org/ns/app", Group: "a"}},
		{SlimCP, "status", "Convergence", &slimcppb.ConvergenceRequest{}},
		{SlimCP, "status --expect-all", "Convergence", &slimcppb.ConvergenceRequest{}},
		{SlimCP, "status --wait --timeout 1m", "Convergence", &slimcppb.ConvergenceRequest{}},
		{Slimctl, "c domain ls", "ListDomains", &controlplanepb.ListDomainsRequest{}},
		{Slimctl, "c group ls", "ListGroups", &controlplanepb.ListDomainsRequest{}},
		{SlimCP, "node list", "ListNodes", &controlplanepb.NodeListRequest{}},
		{SlimCP, "n ls -o json", "ListNodes", &controlplanepb.NodeListRequest{}},
		{SlimCP, "conn ls -n x/y -o yaml", "ListConnections", node},
		{SlimCP, "route ls --origin a/1 --target b/1 -a -o table", "ListRoutes", routes},
		{SlimCP, "route ls -n x/y", "ListNodeRoutes", node},
		{SlimCP, "link ls --origin a/1 -t b/1", "ListLinks", links},
		{SlimCP, "segment ls", "ListSegments", &controlplanepb.SegmentListRequest{}},
		{SlimCP, "group ls", "ListGroups", &controlplanepb.ListDomainsRequest{}},
	}
	for _, c := range cases {
		t.Run(c.line, func(t *testing.T) {
			isolate(t)
			server := &stub{}
			arguments := append(strings.Fields(c.line), "--server", serve(t, server))
			want := exit.Done
			if c.method == "ExplainRoute" { // it does not work
				want = exit.NotConverged
			}
			if got := run(t, Options{Dialect: c.dialect}, arguments...); got.Code != want {
				t.Fatalf("exit code %d: %s", got.Code, got.Stderr)
			}
			if c.method == "Convergence" { // The notes of the other replicas are asked for afterwards.
				if server.lastMethod() != "ClusterStatus" {
					t.Fatalf("asked %v", server.methods)
				}
				server.methods, server.requests = server.methods[:1], server.requests[:1]
			}
			if server.lastMethod() != c.method || !proto.Equal(server.lastRequest(), c.request) {
				t.Errorf("asked %s(%v); want %s(%v)", server.lastMethod(), server.lastRequest(), c.method, c.request)
			}
		})
	}
}

// TestWrongUsage checks that a wrong command line asks nobody, exits with 2 and
// says in one line what is accepted.
func TestWrongUsage(t *testing.T) {
	cases := []struct {
		dialect Dialect
		line    string
		// want are parts of the one line.
		want []string
	}{
		{Slimctl, "controller", []string{`"slimctl controller" needs one of the commands`, "connection", "segment"}},
		{Slimctl, "controller nod", []string{`"nod"`, "accepted", "node"}},
		{Slimctl, "c node", []string{"list"}},
		{Slimctl, "c node lst", []string{`"lst"`, "list"}},
		{Slimctl, "c node list extra", []string{`"extra"`}},
		{Slimctl, "c connection list", []string{"node-id"}},
		{Slimctl, "c route list -n a -a", []string{"--node-id", "--all", "exclude"}},
		{Slimctl, "c route list -n a -o b", []string{"--node-id", "--origin-node-id"}},
		{Slimctl, "c route list -n a -t b", []string{"--node-id", "--target-node-id"}},
		{Slimctl, "c node list --output xml", []string{"xml", "table, wide, json, yaml, name and protojson"}},
		{Slimctl, "c node list --origin x", []string{"unknown flag: --origin"}},
		{Slimctl, "c node list --server=", []string{"--server", "empty"}},
		{SlimCP, "node list --server=", []string{"--server", "empty"}},
		{SlimCP, "node list --timeout= --tls.ca_file=", []string{"--timeout", "--tls.ca_file", "empty"}},
		{Slimctl, "--config= c node list", []string{"--config", "empty"}},
		{SlimCP, "link list --origin= -t x", []string{"--origin", "empty"}},
		{SlimCP, "route list --node-id=", []string{"--node-id", "empty"}},
		{Slimctl, "c domain add x --secret-file=", []string{"--secret-file", "empty"}},
		{SlimCP, "node list --server a:1,", []string{"--server", `"a:1,"`, "HOST:PORT"}},
		{SlimCP, "cluster init --server a:1,b:1", []string{"cluster init", "name one", "a:1,b:1"}},
		{SlimCP, "cluster join c:1 --server a:1,b:1", []string{"cluster join", "name one"}},
		{SlimCP, "cluster leave --server a:1,b:1", []string{"cluster leave", "name one"}},
		{Slimctl, "c node list --server nowhere", []string{"--server", `"nowhere"`, "HOST:PORT"}},
		{Slimctl, "c node list --timeout soon", []string{"--timeout", `"soon"`, "15s"}},
		{SlimCP, "node list --timeout 0s", []string{"--timeout", `"0s"`}},
		{Slimctl, "c node list --timeout -1s", []string{"--timeout", `"-1s"`}},
		{Slimctl, "c node list --tls.cert_file x", []string{"--tls.cert_file", "--tls.key_file"}},
		{Slimctl, "c node list --tls.key_file x", []string{"--tls.cert_file", "--tls.key_file"}},
		{Slimctl, "c node list -b hidden", []string{"--basic-auth-creds", "USERNAME:PASSWORD"}},
		{Slimctl, "nodes", []string{`"nodes"`}},
		{Slimctl, "c link add a", []string{"B is missing: slimctl controller link add A B"}},
		{Slimctl, "c link rm a b c", []string{"3 arguments are too many", "A B"}},
		{Slimctl, "c segment add", []string{"NAME is missing"}},
		{Slimctl, "c domain add x", []string{"SECRET", "--secret-file"}},
		{Slimctl, "c domain add x hidden --secret-file y", []string{"SECRET", "--secret-file"}},
		{Slimctl, "c domain rm", []string{"NAME is missing"}},
		{Slimctl, "c domain add", []string{"NAME is missing: slimctl controller domain add NAME [SECRET]"}},
		{Slimctl, "c domain add x hidden hidden", []string{"3 arguments are too many"}},
		{Slimctl, "c status", []string{`"status"`}},
		{SlimCP, "explain link a", []string{"GROUP_B is missing"}},
		{SlimCP, "cluster remove", []string{"REPLICA is missing"}},
		{SlimCP, "cluster join", []string{"HOST:PORT is missing"}},
		{SlimCP, "cluster transfer-leader a b", []string{"2 arguments are too many", "[REPLICA]"}},
		{SlimCP, "snapshot save", []string{"FILE is missing"}},
		{SlimCP, "explain", []string{"link", "route"}},
		{SlimCP, "topology apply", []string{"config"}},
		{SlimCP, "status now", []string{`"now"`}},
		{SlimCP, "node list -o xml", []string{"xml", "table, wide, json, yaml, name and protojson"}},
		{SlimCP, "route list -n a --origin b", []string{"--node-id", "--origin"}},
		{SlimCP, "node list --config x", []string{"unknown flag: --config"}},
		{SlimCP, "domain list", []string{`"domain"`}},
	}
	for _, c := range cases {
		t.Run(c.line, func(t *testing.T) {
			isolate(t)
			server := &stub{}
			got := run(t, Options{Dialect: c.dialect, Server: serve(t, server)}, strings.Fields(c.line)...)
			if got.Code != exit.Usage || got.Stdout != "" {
				t.Errorf("exit code %d, stdout %q; want %d and nothing", got.Code, got.Stdout, exit.Usage)
			}
			checkErrorLine(t, got.Stderr, c.want...)
			if strings.Contains(got.Stderr, "hidden") {
				t.Errorf("the error shows a credential: %s", got.Stderr)
			}
			if server.lastMethod() != "" {
				t.Errorf("asked %s", server.lastMethod())
			}
		})
	}
}

func checkErrorLine(t *testing.T, stderr string, parts ...string) {
	t.Helper()
	if !strings.HasPrefix(stderr, "Error: ") || strings.Count(stderr, "\n") != 1 || !strings.HasSuffix(stderr, "\n") {
		t.Errorf("stderr %q: want one line that begins with Error:", stderr)
	}
	for _, part := range parts {
		if !strings.Contains(stderr, part) {
			t.Errorf("stderr %q: want %q in it", stderr, part)
		}
	}
}

// TestRefusals checks what a user sees when the control plane says no.
func TestRefusals(t *testing.T) {
	isolate(t)
	server := &stub{}
	address := serve(t, server)
	cases := []struct {
		dialect Dialect
		line    string
		answer  error
		want    string
	}{
		{
			SlimCP, "connection list -n a/1", status.Error(codes.NotFound, "node a/1 not found"),
			"Error: list connections of a/1 at " + address + ": NOT_FOUND: node a/1 not found\n",
		},
		{
			Slimctl, "c domain ls", status.Error(codes.Internal, "first\n second\x1b[2J"),
			"Error: list domains at " + address + ": INTERNAL: first second\\x1b[2J\n",
		},
		{
			SlimCP, "link list", status.Error(codes.Unauthenticated, "who are you"),
			"Error: list links at " + address + ": UNAUTHENTICATED: who are you (give --basic-auth-creds or --token-file)\n",
		},
		{
			Slimctl, "c route ls", status.Error(codes.PermissionDenied, "no"),
			"Error: list routes at " + address + ": PERMISSION_DENIED: no\n",
		},
	}
	for _, c := range cases {
		server.fail = c.answer
		got := run(t, Options{Dialect: c.dialect}, append(strings.Fields(c.line), "--server", address)...)
		if got.Code != exit.Failed || got.Stdout != "" || got.Stderr != c.want {
			t.Errorf("%s: exit code %d, stdout %q, stderr\n%q; want %d, nothing and\n%q", c.line, got.Code, got.Stdout, got.Stderr, exit.Failed, c.want)
		}
	}
}

func TestNobodyListens(t *testing.T) {
	isolate(t)
	listener := listen(t)
	address := listener.Addr().String()
	_ = listener.Close()
	got := run(t, Options{}, "node", "list", "--server", address)
	if got.Code != exit.Failed {
		t.Errorf("exit code %d, want %d", got.Code, exit.Failed)
	}
	checkErrorLine(t, got.Stderr, "list nodes at "+address, "UNAVAILABLE", "connection refused")
}

func TestTimeoutCoversTheAnswer(t *testing.T) {
	isolate(t)
	server := &stub{hang: true}
	got := run(t, Options{}, "node", "list", "--timeout", "500ms", "--server", serve(t, server))
	if got.Code != exit.Failed || server.lastMethod() != "ListNodes" {
		t.Errorf("exit code %d after %q, want %d", got.Code, server.lastMethod(), exit.Failed)
	}
	checkErrorLine(t, got.Stderr, ": no answer within 500ms\n")
}

// TestLargeAnswer: upstream's tool cannot read more than 4 MiB in one message.
func TestLargeAnswer(t *testing.T) {
	isolate(t)
	const size = 5 << 20
	got := run(t, Options{}, "connection", "list", "-n", "a", "-o", "wide", "--server", serve(t, &stub{linkIDBytes: size}))
	if got.Code != exit.Done || len(got.Stdout) < size {
		t.Errorf("exit code %d, %d bytes: %.200s", got.Code, len(got.Stdout), got.Stderr)
	}
}
