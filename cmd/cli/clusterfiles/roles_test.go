package clusterfiles

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// wantRoles checks the names under each role, as a replica reads them from its file.
func wantRoles(t *testing.T, want string, replicas ...string) {
	t.Helper()
	for _, name := range replicas {
		if got := rolesText(settingsOf(t, "replicas/"+name).Northbound[0]); got != want {
			t.Errorf("%s has the roles %q, want %q", name, got, want)
		}
	}
}

func rolesText(listener config.Listener) string {
	var parts []string
	for _, role := range rolesByRank {
		if given, ok := listener.Roles[role]; ok {
			parts = append(parts, fmt.Sprint(role, given.Names))
		}
	}
	return strings.Join(parts, " ")
}

func share(t *testing.T, settings string) {
	t.Helper()
	must.Succeed(t, write(SettingsFile, []byte(settings)))
}

func edit(t *testing.T, replica, old, replacement string) {
	t.Helper()
	name := "replicas/" + replica + "/slim-cp.yaml"
	wantTexts(t, contents(t)[name], old)
	must.Succeed(t, write(name, []byte(strings.Replace(contents(t)[name], old, replacement, 1))))
}

func withOperators(t *testing.T, names ...string) {
	t.Helper()
	t.Chdir(t.TempDir())
	generate(t, Request{Hosts: three.Hosts, Admins: names})
}

func TestRolesBeginWithTheFirstReader(t *testing.T) {
	withOperators(t, "admin", "alice")
	if result := generate(t, Request{Admins: []string{"carol"}, Renew: true}); result.AccessChanged {
		t.Error("an administrator changes nobody's access")
	}
	wantRoles(t, "", "cp-1")

	result := generate(t, Request{Readers: []string{"bob", "007"}})
	if !result.AccessChanged || len(result.ReplicasToRestart) > 0 || fmt.Sprint(result.Readers) != "[bob 007]" {
		t.Errorf("%+v", result)
	}
	generate(t, Request{Hosts: []string{"cp-4", "cp-5"}, Admins: []string{"dave"}})
	generate(t, Request{Renew: true})
	wantRoles(t, "admin[admin alice carol dave] reader[bob 007]", "cp-1", "cp-2", "cp-3", "cp-4", "cp-5")

	generate(t, Request{Admins: []string{"bob"}, Readers: []string{"alice"}, Remove: []string{"007"}})
	wantRoles(t, "admin[admin carol bob dave] reader[alice]", "cp-1", "cp-5")
}

func TestNewClusterWithOnlyAReaderGetsAnAdministrator(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, Request{Hosts: three.Hosts, Readers: []string{"bob"}})
	wantRoles(t, "admin[admin] reader[bob]", "cp-1")
	wantRefusal(t, Request{Remove: []string{"admin"}}, "no administrator")
	wantRefusal(t, Request{Readers: []string{"admin"}}, "no administrator")
	wantRefusal(t, Request{Readers: []string{"eve"}, Admins: []string{"eve"}}, "two roles")
	wantRefusal(t, Request{Readers: []string{"*"}}, "accepted are")
}

func TestRemovedOperatorLosesAccess(t *testing.T) {
	withOperators(t, "admin", "alice")
	generate(t, Request{Remove: []string{"alice"}, Admins: []string{"alice"}, Force: true})
	wantRoles(t, "", "cp-1")
	if result := generate(t, Request{Remove: []string{"Alice"}}); !result.AccessChanged || len(result.Warnings) > 0 {
		t.Errorf("%+v", result)
	}
	wantRoles(t, "admin[admin]", "cp-1", "cp-2", "cp-3")
	wantRefusal(t, Request{Remove: []string{"alcie"}}, `no replica, address or operator "alcie"`)
	wantRefusal(t, Request{Readers: []string{"alice"}}, "alice was removed before", "old certificate", "--force")
	generate(t, Request{Readers: []string{"alice"}, Force: true})
	if again := generate(t, Request{Readers: []string{"alice"}}); len(again.Warnings)+len(again.Written) > 0 {
		t.Errorf("the same run again: %+v", again)
	}
}

// 0.4.0 only dropped the name from its list.
func TestOperatorWhomAnOlderVersionRemovedCanBeLockedOut(t *testing.T) {
	withOperators(t, "admin", "alice")
	must.Succeed(t, write(inventoryFile, []byte(strings.Replace(contents(t)[inventoryFile], ",\n    \"alice\"", "", 1))))
	wantTexts(t, warningsOf(generate(t, Request{})), "alice was removed by an older version, and is still an administrator")
	generate(t, Request{Remove: []string{"alice"}})
	wantRoles(t, "admin[admin]", "cp-1")
}

func TestEditedRolesAreMovedWithoutPromotingAnybody(t *testing.T) {
	withOperators(t, "admin", "colleague")
	const roles = "northbound:\n  roles: {admin: {names: [admin, by-hand]}, reader: {names: [\"*\"]}}\n"
	for _, replica := range []string{"cp-1", "cp-2", "cp-3"} {
		edit(t, replica, "northbound:\n", roles)
	}
	grow, reader := Request{Hosts: []string{"cp-4"}}, Request{Readers: []string{"bob"}}
	wantRefusal(t, grow, "cp-1/slim-cp.yaml", "cp-3/slim-cp.yaml", "move northbound.roles into all-replicas.yaml")
	wantRefusal(t, reader, "would not give bob the new role", "move northbound.roles into all-replicas.yaml")
	if renewed := generate(t, Request{Renew: true, Admins: []string{"carol"}}); renewed.IssuedCerts != 9 || len(renewed.ReplicasWithOtherRoles) != 3 {
		t.Errorf("edited files must go on working: %+v", renewed)
	}

	share(t, strings.Replace(roles, "admin, by-hand", "by-hand, admin", 1))
	wantTexts(t, warningsOf(generate(t, grow)), "if you need nothing of it, delete replicas/cp-1/slim-cp.yaml")
	wantRoles(t, `admin[by-hand admin] reader[*]`, "cp-4")
	wantRefusal(t, reader, "delete replicas/cp-1/slim-cp.yaml")
	for _, replica := range []string{"cp-1", "cp-2", "cp-3"} {
		must.Succeed(t, os.Remove("replicas/"+replica+"/slim-cp.yaml"))
	}
	generate(t, reader)
	wantRoles(t, `admin[by-hand admin] reader[* bob]`, "cp-1", "cp-4")
}

func TestOtherEditsKeepNoReplicaOut(t *testing.T) {
	withOperators(t, "admin", "alice")
	edit(t, "cp-2", "admin:\n", "tracing: {log_level: debug}\nadmin:\n")
	edit(t, "cp-2", "  strict_init: true\n", "")
	result := generate(t, Request{Hosts: []string{"cp-4", "cp-5"}})
	wantTexts(t, warningsOf(result), "move tracing.log_level, the deletion of cluster.strict_init into all-replicas.yaml")

	// The edited file has no roles, so there a reader would be an administrator, and alice stays one.
	wantRefusal(t, Request{Readers: []string{"bob"}}, "cp-2/slim-cp.yaml", "tracing.log_level")
	wantTexts(t, warningsOf(generate(t, Request{Remove: []string{"alice"}})), "alice still has the role admin at cp-2")
	wantRefusal(t, Request{Hosts: []string{"cp-6"}}, "cp-2/slim-cp.yaml")
	generate(t, Request{Hosts: []string{"cp-6"}, Remove: []string{"cp-2"}})
	wantRoles(t, "admin[admin]", "cp-6")
}

func TestEditedFileKeepsAnAdministratorFromBecomingAReader(t *testing.T) {
	withOperators(t, "admin", "alice")
	edit(t, "cp-2", "admin:\n", "admin: # a comment\n")
	wantRefusal(t, Request{Readers: []string{"alice"}}, "cp-2/slim-cp.yaml", "would not give alice the new role")
}

func TestWhichEditsGrantOtherRoles(t *testing.T) {
	const listener = "northbound:\n  endpoint: \"0.0.0.0:50051\"\n"
	for name, test := range map[string]struct {
		old, replacement string
		refused          bool
	}{
		"a login":             {listener, listener + "  auth: {type: oidc, issuer_url: 'https://a', audience: b}\n", true},
		"no client's CA":      {"    client_ca: {type: file, path: /etc/slim-cp/operator-ca.pem}\n", "", true},
		"roles, and not YAML": {listener, listener + "  roles: {admin\n", true},
		"another path":        {"/etc/slim-cp/operator-ca.pem", "/opt/operator-ca.pem", false},
		"a comment":           {listener, listener + "  # roles: {}\n", false},
	} {
		t.Run(name, func(t *testing.T) {
			withOperators(t)
			edit(t, "cp-1", test.old, test.replacement)
			if _, err := Generate(t.Context(), ".", Request{Hosts: []string{"cp-4"}}); (err != nil) != test.refused {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestSharedRolesHaveTheLastWord(t *testing.T) {
	withOperators(t, "admin", "ci", "alice")
	share(t, "northbound: {roles: {operator: {names: [ci]}}}")
	wantRefusal(t, Request{}, "no role is given to admin, alice")
	wantTexts(t, warningsOf(generate(t, Request{Admins: []string{"admin", "alice", "ci"}})), "ci is no administrator")
	wantRoles(t, "admin[admin alice] operator[ci]", "cp-1")
	wantRefusal(t, Request{Readers: []string{"ci"}}, "ci cannot become a reader", SettingsFile)
	wantRefusal(t, Request{Remove: []string{"ci"}}, "ci cannot be removed, and keeps the role operator", SettingsFile)

	share(t, `northbound: {roles: {admin: {names: ["*"]}}}`)
	wantRefusal(t, Request{Remove: []string{"alice"}}, "alice cannot be removed, and keeps the role admin")
	share(t, `northbound: {roles: {reader: {names: ["*"]}}}`)
	wantTexts(t, warningsOf(generate(t, Request{Remove: []string{"alice"}})), "alice is removed, but still has the role reader")
	share(t, `northbound: {roles: {reader: {names: ["*"]}, admin: {names: [alice]}}}`)
	wantRefusal(t, Request{}, "alice was removed before, and would get the role admin")
}

func TestReaderWhomTheSharedRolesNameCannotBeRemoved(t *testing.T) {
	withOperators(t, "admin", "bob")
	share(t, "northbound: {roles: {admin: {names: [admin]}, reader: {names: [bob]}}}")
	wantRefusal(t, Request{Remove: []string{"bob"}}, "bob cannot be removed, and keeps the role reader")
}

func TestChangeOfTheSharedRolesIsReported(t *testing.T) {
	withOperators(t)
	share(t, "northbound: {roles: {admin: {names: [admin, by-hand]}}}")
	generate(t, Request{})
	share(t, "northbound: {roles: {admin: {names: [admin]}}}")
	if !generate(t, Request{}).AccessChanged {
		t.Error("the user is not told that the replicas need their new files to lock by-hand out")
	}
}

func TestChangeOfTheClientCAIsReported(t *testing.T) {
	withOperators(t)
	share(t, "northbound: {tls: {client_ca: {path: /etc/company.pem}}}")
	if !generate(t, Request{}).AccessChanged {
		t.Error("the user is not told that other certificates get in")
	}
}

func TestDeletingALineOfTheSharedRolesPromotesNobody(t *testing.T) {
	withOperators(t, "admin", "bob")
	generate(t, Request{Readers: []string{"rita"}})
	share(t, "northbound: {roles: {reader: {names: [bob]}}}")
	generate(t, Request{})
	wantRoles(t, "admin[admin] reader[bob rita]", "cp-1")
	share(t, "")
	wantRefusal(t, Request{}, "no role is given to bob:")
}

func TestFirstRolesGiveNobodyMoreThanEditedFilesDo(t *testing.T) {
	withOperators(t, "admin", "bob", "carol", "ci", "eve")
	edit(t, "cp-1", "northbound:\n", "northbound:\n  roles: {admin: {names: [admin, carol]}, operator: {names: [ci]}, reader: {names: [bob]}}\n")
	generate(t, Request{Remove: []string{"carol"}})
	wantRoles(t, "admin[admin] operator[ci] reader[bob]", "cp-2")
	generate(t, Request{Admins: []string{"eve"}})
	wantRoles(t, "admin[admin eve] operator[ci] reader[bob]", "cp-2")
}

func TestFirstRolesAreTheLowestOfAllEditedFiles(t *testing.T) {
	withOperators(t, "admin", "bob", "carol", "eve")
	edit(t, "cp-1", "northbound:\n", "northbound:\n  roles: {admin: {names: [admin, carol]}, reader: {names: [bob]}}\n")
	edit(t, "cp-2", "northbound:\n", "northbound:\n  roles: {admin: {names: [admin, bob]}, reader: {names: [carol]}}\n")
	generate(t, Request{Remove: []string{"eve"}})
	wantRoles(t, "admin[admin] reader[bob carol]", "cp-3")
}

func TestAdviceMovesNoRoleThatWasTakenAway(t *testing.T) {
	withOperators(t, "admin", "bob", "carol")
	generate(t, Request{Readers: []string{"rita"}})
	edit(t, "cp-2", "admin:\n", "admin: # a comment\n")
	generate(t, Request{Remove: []string{"bob"}})
	wantRefusal(t, Request{Hosts: []string{"cp-4"}}, "if you need nothing of it")
	edit(t, "cp-2", `["rita"]`, `["rita", "carol"]`)
	wantRefusal(t, Request{Hosts: []string{"cp-4"}}, "move northbound.roles")
}

func TestFurtherListenerThatMayTrustOperatorsNeedsRoles(t *testing.T) {
	listener := func(ca, more string) string {
		return `northbound: [{endpoint: "0.0.0.0:443", ` + more + `tls: {source: {type: file, cert: a, key: b}, client_ca: ` + ca + `}}]`
	}
	withOperators(t)
	reader := Request{Readers: []string{"bob"}}
	share(t, listener("{type: file, path: /etc/all-cas.pem}", ""))
	generate(t, Request{})
	wantRefusal(t, reader, `"0.0.0.0:443" has client_ca and no roles`)
	share(t, listener(`{type: pem, data: "${env:ALL_CAS}"}`, ""))
	wantRefusal(t, reader, `"0.0.0.0:443" has client_ca and no roles`)
	share(t, listener("{type: file, path: /etc/all-cas.pem}", `roles: {admin: {names: ["*"]}}, `))
	wantRefusal(t, reader, "bob cannot become a reader")
	share(t, listener("{type: spire}", ""))
	generate(t, reader)
	share(t, listener(`{type: pem, data: "${file:/etc/slim-cp/operator-ca.pem}"}`, ""))
	generate(t, reader)
	if text := contents(t)["replicas/cp-1/slim-cp.yaml"]; strings.Count(text, `"bob"`) != 2 {
		t.Errorf("not both listeners have the roles:\n%s", text)
	}
}

func TestRolesDoNotVanishWithTheSharedSettings(t *testing.T) {
	withOperators(t, "admin", "colleague")
	share(t, "northbound: {roles: {admin: {names: [admin]}, reader: {names: [colleague]}}}")
	generate(t, Request{})
	share(t, "")
	wantRefusal(t, Request{Renew: true}, "no role is given to admin, colleague")
}

func TestFurtherListenerOfOperatorsGetsTheRoles(t *testing.T) {
	withOperators(t)
	share(t, `northbound:
  - {endpoint: "unix:///run/slim-cp/api.sock", tls: {insecure: true}}
  - endpoint: "0.0.0.0:443"
    tls:
      source: {type: file, cert: /etc/slim-cp/server.pem, key: /etc/slim-cp/server.key}
      client_ca: {type: file, path: /etc/slim-cp/operator-ca.pem}
`)
	generate(t, Request{Readers: []string{"bob"}})
	var got []string
	for _, listener := range settingsOf(t, "replicas/cp-1").Northbound {
		got = append(got, rolesText(listener))
	}
	if want := "admin[admin] reader[bob]||admin[admin] reader[bob]"; strings.Join(got, "|") != want {
		t.Errorf("the listeners have the roles %q", got)
	}
}

func TestFurtherListenerKeepsItsOwnRoles(t *testing.T) {
	withOperators(t)
	share(t, `northbound:
  - endpoint: "0.0.0.0:443"
    roles: {reader: {names: [bob]}}
    tls:
      source: {type: file, cert: /etc/slim-cp/server.pem, key: /etc/slim-cp/server.key}
      client_ca: {type: file, path: /etc/slim-cp/operator-ca.pem}
`)
	generate(t, Request{Readers: []string{"bob"}})
	if got := rolesText(settingsOf(t, "replicas/cp-1").Northbound[1]); got != "reader[bob]" {
		t.Errorf("the listener for readers has the roles %q", got)
	}
}

func TestOwnCertificateOfAnotherNameGetsAWarning(t *testing.T) {
	withOperators(t, "admin", "alice")
	must.Succeed(t, write("operators/alice/operator.pem", []byte(contents(t)["replicas/cp-1/cluster.pem"])))
	if before := warningsOf(generate(t, Request{})); strings.Contains(before, "no role") {
		t.Errorf("without roles: %s", before)
	}
	wantTexts(t, warningsOf(generate(t, Request{Readers: []string{"bob"}})), `operators/alice/operator.pem is for "cp-1", who has no role`)
}

func TestInventoryOfANewerFormatOrWithAnUnknownRoleIsRefused(t *testing.T) {
	withOperators(t, "admin", "alice")
	generate(t, Request{Readers: []string{"bob"}})
	marked := contents(t)[inventoryFile]
	must.Succeed(t, write(inventoryFile, []byte(strings.Replace(marked, `"format": 2`, `"format": 3`, 1))))
	wantRefusal(t, Request{}, "a newer slim-cp")
	must.Succeed(t, write(inventoryFile, []byte(strings.Replace(marked, `"alice": "admin"`, `"alice": "root"`, 1))))
	wantRefusal(t, Request{}, "damaged", `"root"`)
}

// A replica that has yet to read its first roles goes by the certificate.
func TestOnlyAnAdministratorsCertificateNamesNoRole(t *testing.T) {
	withOperators(t)
	generate(t, Request{Admins: []string{"alice"}, Operators: []string{"olga"}, Readers: []string{"rita"}})
	for name, want := range map[string]caller.Role{"alice": caller.NoRole, "olga": caller.Operator, "rita": caller.Reader} {
		pair, err := tls.LoadX509KeyPair(OperatorFolder(name)+"/operator.pem", OperatorFolder(name)+"/operator.key")
		must.Succeed(t, err)
		proof := credentials.TLSInfo{State: tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{pair.Leaf}}}}
		if got := caller.FromPeer(peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{}, AuthInfo: proof})).IssuedRole; got != want {
			t.Errorf("the certificate of %s names the role %v", name, got)
		}
	}
}

func TestRemovingAReplicaCanBeRepeated(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, Request{Hosts: []string{"a.example.org", "b.example.org", "c.example.org", "d.example.org"}})
	generate(t, Request{Remove: []string{"d"}})
	for _, name := range []string{"d", "d.example.org"} {
		if result := generate(t, Request{Remove: []string{name}}); len(result.Written) > 0 {
			t.Errorf("removing %s again writes %v", name, result.Written)
		}
	}
	wantRefusal(t, Request{Remove: []string{"c.exmaple.org"}}, "no replica, address or operator")
}
