package generate_test

import (
	"os"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

const (
	onMachines = "cp-1 cp-2 cp-3"
	inPods     = "--kubernetes --image slim-cp:1"
	serverTLS  = "tls: {source: {type: file, cert: /etc/slim-cp/server.pem, key: /etc/slim-cp/server.key}}"
)

// generateWith makes a directory, and runs the command again with some shared settings.
func generateWith(t *testing.T, first, settings string) clitest.Outcome {
	t.Helper()
	clitest.Isolate(t)
	clitest.WantOutcome(t, generateLine(t, first), exit.Done)
	clitest.WriteFile(t, "slim-cluster/all-replicas.yaml", settings)
	got := generateLine(t, "")
	clitest.WantOutcome(t, got, exit.Done)
	return got
}

func TestGenerateWarnsOfOpenPorts(t *testing.T) {
	const noClientCA = "tls: {client_ca: {$patch: delete}}"
	machines, both := []string{onMachines}, []string{onMachines + " --reader bob", inPods}
	for name, test := range map[string]struct {
		clusters            []string
		settings, key, says string
	}{
		"no client_ca":       {machines, "northbound: {" + noClientCA + "}", "northbound", "0.0.0.0:50051 has the role operator"},
		"client_ca of none":  {machines, "northbound: {tls: {client_ca: {type: none}}, auth: {type: none}}", "northbound", "has the role operator"},
		"plaintext":          {machines, "northbound: {tls: {insecure: true}}", "northbound", "has the role operator"},
		"anonymous admins":   {machines, "northbound: {allow_anonymous_admin: true, " + noClientCA + "}", "northbound", "has the role admin"},
		"the admin port too": {machines, "northbound: {" + noClientCA + "}", "admin", "0.0.0.0:50054 can read the metrics"},
		"only the admin port": {
			machines, `northbound: {endpoint: "127.0.0.1:50051", ` + noClientCA + "}", "admin", "0.0.0.0:50054 can read the metrics",
		},
		"a further listener": {both, `northbound: [{endpoint: "[::]:7000", ` + serverTLS + "}]", "northbound[1]", "[::]:7000 has the role operator"},
		"a proxy in front": {
			both, `northbound: [{endpoint: "127.0.0.1:7000", tls: {insecure: true}, proxies: [127.0.0.2]}]`, "northbound[1]", "has the role operator",
		},
		"a reference": {
			both, `northbound: [{endpoint: "${env:IP}:7000", tls: {insecure: true}}]`, "northbound[1]", "${env:IP}:7000 has the role operator",
		},
		"plaintext for sites":  {both, "southbound: {tls: {insecure: true}}", "southbound", "traffic of 0.0.0.0:50052"},
		"no registration":      {both, "topology: {registration_auth: {type: none}}", "topology.registration_auth", "0.0.0.0:50052 can register"},
		"no topology":          {both, "topology: {$patch: delete}", "topology.registration_auth", "0.0.0.0:50052 can register"},
		"an insecure cluster":  {both, "cluster: {insecure: true}", "cluster", "0.0.0.0:50053 can join"},
		"the same below tls":   {both, "cluster: {tls: {insecure: True}}", "cluster", "0.0.0.0:50053 can join"},
		"peers under any name": {machines, "cluster: {tls: {peer_identity: {$patch: delete}}}", "cluster.tls.peer_identity", "under any name"},
	} {
		for _, cluster := range test.clusters {
			t.Run(name, func(t *testing.T) {
				got := generateWith(t, cluster, test.settings)
				clitest.WantParts(t, got.Stderr, "all-replicas.yaml: "+test.key+": ", test.says)
				clitest.WantParts(t, got.Stdout, "Access, once", test.says)
				clitest.WantNoParts(t, got.Stdout, "Nobody else")
				if test.key == "northbound" {
					clitest.WantNoParts(t, got.Stdout, "certificate of operator-ca")
				}
			})
		}
	}
}

func TestGenerateIsQuietAboutClosedPorts(t *testing.T) {
	for _, settings := range []string{
		`northbound: [{endpoint: "unix:///run/slim-cp/api.sock", tls: {insecure: true}}]`,
		`northbound: [{endpoint: "http://127.0.0.1:7000/", tls: {insecure: true}}, {endpoint: "[::1]:7001", tls: {insecure: true}}]`,
		`southbound: [{endpoint: "0.0.0.0:7000", ` + serverTLS + "}]",
		"northbound: {tls: {insecure: false}}",
		"northbound: {roles: {$patch: delete}}",
		"{sessions: {shutdown_delay: 2s}, limits: {sessions_per_host: 5}, topology: {registration_auth: {type: shared_secret}}}",
	} {
		for _, cluster := range []string{onMachines + " --reader bob", inPods} {
			if got := generateWith(t, cluster, settings); got.Stderr != "" {
				t.Errorf("%s: %s", settings, got.Stderr)
			}
		}
	}
}

func TestGenerateSaysWhoGetsInWithoutRoles(t *testing.T) {
	for settings, want := range map[string]string{
		"northbound: {auth: {type: oidc, issuer_url: 'https://a.example', audience: b}}": "every token that northbound.auth accepts has the role operator",
		"northbound: {auth: {type: basic, users: {ada: a}}}":                             "every user of northbound.auth has the role admin",
		"northbound: {tls: {client_ca: {path: /etc/company.pem}}}":                       "every certificate of northbound.tls.client_ca has the role admin",
		"northbound: {tls: {client_ca: {type: spire}}}":                                  "every workload that SPIRE vouches for has the role operator",
	} {
		got := generateWith(t, onMachines, settings)
		clitest.WantParts(t, got.Stdout, want)
		clitest.WantNoParts(t, got.Stdout, "certificate of operator-ca")
	}
}

func TestGenerateSendsSettingsOfTheFleetToItsFile(t *testing.T) {
	secret := strings.Repeat("s", 40)
	for settings, key := range map[string]string{
		"sessions: {hold: 72h}":                                         "sessions.hold",
		`sessions: {hold: "${env:HOLD}"}`:                               "sessions.hold",
		"limits: {names_per_node: 5, sessions_per_host: 5}":             "limits.names_per_node",
		"enforce_node_connection: {groups: {oslo: {timeout: 9000}}}":    "enforce_node_connection.groups",
		"names: {rules: [{match: a/b/*, announce: [oslo]}]}":            "names.rules",
		"topology: {links: [{group: a, neighbors: [b]}]}":               "topology.links",
		"topology: {registration_auth: {secrets: {a: " + secret + "}}}": "topology.registration_auth.secrets",
		"topology: {registration_auth: {type: spire, socket_path: /a}}": "topology.registration_auth.type",
	} {
		for _, cluster := range []string{onMachines, inPods} {
			got := generateWith(t, cluster, settings)
			clitest.WantParts(t, got.Stderr, "all-replicas.yaml: "+key+": ", "topology apply fleet.yaml")
			clitest.WantNoParts(t, got.Stderr, "sessions_per_host", secret)
		}
	}

	generateWith(t, onMachines, "{sessions: {hold: 72h}, topology: {registration_auth: {type: spire, socket_path: /a}}}")
	// A strict check that passed before these warnings must go on passing.
	clitest.WantOutcome(t, run(t, "config", "check", "--strict", "slim-cluster/all-replicas.yaml"), exit.Done)
	clitest.WriteFile(t, "slim-cluster/fleet.yaml", "{sessions: {hold: 72h}, topology: {registration_auth: {type: spire, socket_path: keep}}}")
	if got := generateLine(t, ""); got.Stderr != "" {
		t.Errorf("both files say the same: %s", got.Stderr)
	}
}

func TestGenerateLetsReplicasTakeALowPort(t *testing.T) {
	const install = "  install -D -m 644 -t /etc/systemd/system/slim-cp.service.d /etc/slim-cp/low-port.conf\n  systemctl daemon-reload\n"
	read := func(name string) string {
		content, _ := os.ReadFile("slim-cluster/" + name)
		return string(content)
	}
	for _, settings := range []string{
		`northbound: {endpoint: "0.0.0.0:443"}`,
		`cluster: {endpoint: "[::]:1023"}`,
		`admin: {endpoint: "127.0.0.1:80"}`,
		`southbound: [{endpoint: "0.0.0.0:443", ` + serverTLS + "}]",
	} {
		clitest.WantParts(t, generateWith(t, onMachines, settings).Stdout, install+"  systemctl restart slim-cp\n")
		clitest.WantParts(t, read("replicas/cp-3/low-port.conf"), "AmbientCapabilities=CAP_NET_BIND_SERVICE")
	}
	for _, endpoint := range []string{"0.0.0.0:443", "https://0.0.0.0:443/", "${env:IP}:443"} {
		got := generateWith(t, onMachines, `southbound: {endpoint: "`+endpoint+`"}`)
		clitest.WantParts(t, got.Stdout, install)
		clitest.WantParts(t, got.Stderr, "sites that have joined still dial the port 50052")
		clitest.WantParts(t, read("operators/admin/invitations.yaml"), `"cp-2:443"`)
		clitest.WantParts(t, read("replicas/cp-2/slim-cp.yaml"), `site_address: "cp-2:443"`)
	}
	clitest.WantParts(t, generateLine(t, "cp-4 cp-5").Stdout, install+"  systemctl enable --now slim-cp\n")

	// The files of 0.5.0 have the port, and lack the drop-in.
	if err := os.Remove("slim-cluster/replicas/cp-2/low-port.conf"); err != nil {
		t.Fatal(err)
	}
	clitest.WantParts(t, generateLine(t, "").Stdout, "As root on cp-2, one at a time", install)

	clitest.WantNoParts(t, generateWith(t, onMachines, `southbound: {endpoint: "0.0.0.0:1024"}`).Stdout, "low-port")
	clitest.WantParts(t, generateWith(t, onMachines, `southbound: {endpoint: "0.0.0.0:${env:PORT}"}`).Stderr, "southbound.endpoint: ", "name the port 50052")
	clitest.WantParts(t, generateWith(t, inPods, `southbound: [{endpoint: "0.0.0.0:443", `+serverTLS+"}]").Stderr, "southbound[1].endpoint: ", "load balancer")
}

func TestGenerateSaysWhatItRemoves(t *testing.T) {
	generateWith(t, onMachines+" --admin admin,alice --reader erin --address lb.example.org", "northbound: {roles: {operator: {names: [erin, by-hand]}}}")
	clitest.WantParts(t, generateLine(t, "--remove alice,lb.example.org").Stdout, "Removed the user alice.\n", "Removed the address lb.example.org.\n")

	refused := generateLine(t, "--remove erin")
	clitest.WantOutcome(t, refused, exit.Failed, "erin cannot be removed", "all-replicas.yaml")
	clitest.WantNoParts(t, refused.Stdout+refused.Stderr, "is removed")

	byHand := generateLine(t, "--remove by-hand")
	clitest.WantOutcome(t, byHand, exit.Failed)
	clitest.WantParts(t, byHand.Stderr, `"by-hand" keeps the role operator`, "all-replicas.yaml")
}

func TestGenerateLeavesTheShellWithAnAdministrator(t *testing.T) {
	generateWith(t, onMachines+" --reader erin", "northbound: {roles: {operator: {names: [erin]}}}")
	got := generateLine(t, "--renew").Stdout
	clitest.WantParts(t, got, "export SLIM_CP_CONTEXT=admin", "operators/erin, with which this shows the role operator", "cannot invite")
	clitest.WantNoParts(t, got, "export SLIM_CP_CONTEXT=erin")
}

func TestGenerateAccountsForANewListenerOnLoopback(t *testing.T) {
	got := generateWith(t, onMachines, `northbound: [{endpoint: "127.0.0.1:7000", tls: {insecure: true}}]`)
	clitest.WantParts(t, got.Stdout, "every user of a replica's machine has the role admin")
}

func TestGenerateTakesAReferenceAtTheStartOfAPath(t *testing.T) {
	if got := generateWith(t, onMachines, `southbound: {tls: {source: {key: "${env:KEYS}/server.key"}}}`); got.Stderr != "" {
		t.Errorf("a right reference gets a warning: %s", got.Stderr)
	}
	for settings, want := range map[string]string{
		`audit: {changes_file: $HOME/audit}`:     "only a shell",
		`audit: {changes_file: "~/${env:FILE}"}`: "only a shell",
		`reconciler: {colour: "${env:COLOUR}"}`:  "unknown key",
	} {
		clitest.WantParts(t, generateWith(t, onMachines, settings).Stderr, want)
	}
	clitest.WriteFile(t, "slim-cluster/all-replicas.yaml", `cluster: {colour: "${env:COLOUR}"}`)
	clitest.WantOutcome(t, generateLine(t, ""), exit.Failed, "cluster.colour: unknown key")
}

func TestGenerateWarnsOfANullThatRemovesNothing(t *testing.T) {
	for settings, key := range map[string]string{
		"cluster: {site_address: null}":          "cluster.site_address",
		"cluster: {site_address: }":              "cluster.site_address",
		"admin: ~":                               "admin",
		"northbound: [{tls: {client_ca: null}}]": "northbound.tls.client_ca",
	} {
		clitest.WantParts(t, generateWith(t, onMachines, settings).Stderr, "all-replicas.yaml: "+key+": ", "{$patch: delete}")
	}
	for _, settings := range []string{"cluster:\n  # snapshots: {retain: 72}", "cluster: {snapshots: null}"} {
		if got := generateWith(t, onMachines, settings); got.Stderr != "" {
			t.Errorf("%s: %s", settings, got.Stderr)
		}
	}
}

func TestOnlyAClusterOnTheDefaultPortGetsTheDefaultSocket(t *testing.T) {
	for settings, want := range map[string]bool{
		`southbound: {endpoint: "0.0.0.0:51052"}`: true,
		`northbound: {endpoint: "0.0.0.0:51051"}`: false,
	} {
		generateWith(t, onMachines, settings)
		file, err := os.ReadFile("slim-cluster/replicas/cp-1/slim-cp.yaml")
		if err != nil || strings.Contains(string(file), "local_socket") != want {
			t.Errorf("with %s: %v\n%s", settings, err, file)
		}
	}
}
