//go:build e2e

package e2e_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/page"
)

// The guide's platform works as printed, and keeps its tenants apart in all three ways.
func TestHowToPlatformWithTenants(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	guide := slices.DeleteFunc(page.Blocks(t, "tenants.md"), func(block page.Block) bool { return block.Heading != "A platform with tenants" })
	s.shell(workstation, "cat > platform.yaml <<'END'\n"+guide[0].Text+"END\n")
	s.shell(workstation, guide[1].Text)

	network, secrets := simulator.NewNetwork(simulator.NetworkOptions{}), map[string]string{}
	for _, group := range []string{"hub-a", "hub-b", "acme", "globex"} {
		secrets[group] = s.shell(workstation, fmt.Sprintf("slim-cp group join - --dir %s < %[1]s.invitation &> /dev/null; cat %[1]s/secret", group))
	}
	hubA := s.startNode(network, simulator.NodeOptions{Group: "hub-a", ID: "1", ExternalEndpoint: "hub-a.example:1"}, secrets["hub-a"],
		"hub/api/chat", "hub/internal/db", "hub-a/jobs/client")
	hubB := s.startNode(network, simulator.NodeOptions{Group: "hub-b", ID: "1", ExternalEndpoint: "hub-b.example:1"}, secrets["hub-b"])
	hubB.Announce(simulator.NewName("hub", "api", "chat", 3, 3))
	acme := s.startNode(network, simulator.NodeOptions{Group: "acme", ID: "1"}, secrets["acme"], "acme/app/client")
	globex := s.startNode(network, simulator.NodeOptions{Group: "globex", ID: "1"}, secrets["globex"], "globex/app/client")
	s.awaitOutput("name list", "hub/api/chat", "hub-b/1", "hub/internal/db", "hub-a/jobs/client", "acme/app/client", "globex/app/client")
	if printed := s.shell(workstation, guide[2].Text); !containsAll(printed, []string{"5 of 5 links applied", "the way back"}) {
		t.Errorf("the check prints:\n%s", printed)
	}
	s.want("slim-cp explain route hub-a/jobs/client hub-b", "hub-b → hub-a")

	// The rules are enforced ahead of the guard, which would put the links of these hubs at risk.
	s.shell(workstation, "sed -i.bak 's/^  mode: report/  mode: enforce/' platform.yaml; slim-cp topology apply platform.yaml")
	acme.Announce(simulator.NewName("hub", "api", "chat", 2, 2))
	s.awaitOutput("status", "does not let group acme announce it")
	s.startNode(network, simulator.NodeOptions{Group: "hub-a", ID: "2"}, secrets["acme"])
	s.awaitOutput("status --wait", "Converged", "4 of 4 nodes", "node hub-a/2 from", "was refused")
	for tenant, other := range map[*simulator.Node]string{acme: "globex/", globex: "acme/"} {
		routes := s.shell(workstation, "slim-cp route list -n "+tenant.ID())
		if !strings.Contains(routes, "hub/api/chat") || strings.Contains(routes, "hub/internal") || strings.Contains(routes, other) {
			t.Errorf("%s holds:\n%s", tenant.ID(), routes)
		}
	}

	hubA.Kill()
	s.awaitOutput("explain route hub/api/chat globex --caller globex/app/client", "are served by group hub-b\n")

	// These hubs have no sidecars, so the enforced guard must say that it reads nothing.
	s.shell(workstation, page.Section(t, "tenants.md", "3. Enforce")[0].Text)
	s.want("slim-cp topology show", "mode: enforce")
	s.want("! slim-cp status --strict", "nobody guards the link")
}

// startNode starts a simulated node that presents a secret. "slim-node fleet" cannot do that.
func (s *site) startNode(network *simulator.Network, options simulator.NodeOptions, secret string, names ...string) *simulator.Node {
	s.t.Helper()
	options.Servers = []simulator.Server{{s.addresses["cp-2.example.org:50052"]}}
	options.Endpoint, options.TLS = options.ID+"."+options.Group+".internal:1", &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1"}
	options.TLS.RootCAs.AppendCertsFromPEM([]byte(s.shell(workstation, "cat ca.pem")))
	options.Credentials = func() string { return signed(secret, options.Group, options.ID) }
	node, err := network.NewNode(options)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, name := range names {
		parts := strings.Split(name, "/")
		node.Announce(simulator.NewName(parts[0], parts[1], parts[2], 1, 1))
	}
	if err := node.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(node.Kill)
	return node
}

// awaitOutput waits until a command prints some texts, whatever its exit code.
func (s *site) awaitOutput(command string, texts ...string) {
	s.t.Helper()
	eventually(s.t, fmt.Sprintf("%s prints %q", command, texts), func() bool { return containsAll(s.shell(workstation, "slim-cp "+command+" || true"), texts) })
}
