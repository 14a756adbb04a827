package clusterfiles

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

var three = Request{Hosts: []string{"cp-1.example.org", "cp-2.example.org", "cp-3.example.org"}}

// generate runs in the working directory.
func generate(t *testing.T, request Request) Result {
	t.Helper()
	result, err := Generate(t.Context(), ".", request)
	must.Succeed(t, err)
	return result
}

func write(name string, content []byte) error { return os.WriteFile(name, content, 0o600) }

// wantRefusal checks that a run fails with some texts, and changes nothing.
func wantRefusal(t *testing.T, request Request, texts ...string) {
	t.Helper()
	before := contents(t)
	_, err := Generate(t.Context(), ".", request)
	if err == nil {
		t.Fatalf("%+v is accepted", request)
	}
	wantTexts(t, err.Error(), texts...)
	if !maps.Equal(before, contents(t)) {
		t.Errorf("%+v is refused, but has changed files", request)
	}
}

func wantTexts(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Errorf("want %q in %q", text, got)
		}
	}
}

func warningsOf(result Result) string { return strings.Join(result.Warnings, "\n") }

func contents(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	must.Succeed(t, fs.WalkDir(os.DirFS("."), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(name)
		all[name] = string(content)
		return err
	}))
	return all
}

func settingsOf(t *testing.T, folder string) *config.Config {
	t.Helper()
	text := strings.ReplaceAll(contents(t)[folder+"/slim-cp.yaml"], "/etc/slim-cp", folder)
	settings, err := config.Parse(folder, []byte(text))
	must.Succeed(t, err)
	if len(settings.Warnings) > 0 {
		t.Error(settings.Warnings)
	}
	return settings
}

// verify judges a certificate as a client of a host would.
func verify(t *testing.T, stem, caFile, host string) error {
	t.Helper()
	_, err := tls.LoadX509KeyPair(stem+".pem", stem+".key")
	must.Succeed(t, err)
	chain, err := input.ReadCertificates(t.Context(), stem+".pem")
	must.Succeed(t, err)
	roots, err := input.ReadCertificates(t.Context(), caFile)
	must.Succeed(t, err)
	_, err = chain[0].Verify(x509.VerifyOptions{Roots: input.Pool(roots), Intermediates: input.Pool(chain), DNSName: host})
	return err
}

func TestEachKindOfHost(t *testing.T) {
	t.Chdir(t.TempDir())
	result := generate(t, Request{
		Hosts: []string{"CP-1.Example.org.", "cp.a.example", "cp.b.example", "null", "192.0.2.1", "[2001:DB8:0::1]", "fd00::"},
	})
	names := []string{"cp-1", "cp.a.example", "cp.b.example", "null", "ip-192-0-2-1", "ip-2001-db8--1", "ip-fd00--0"}
	for i, name := range names {
		replica := result.Replicas[i]
		folder := replica.Folder()
		section := settingsOf(t, folder).Cluster
		if section.Name != name || section.BootstrapExpect != len(names) || section.Join[i] != section.Advertise {
			t.Errorf("%s has %+v", name, section)
		}
		must.Succeed(t, verify(t, folder+"/server", "operators/admin/ca.pem", replica.Host))
		must.Succeed(t, verify(t, folder+"/cluster", folder+"/cluster-ca.pem", replica.Host))
		must.Succeed(t, verify(t, folder+"/cluster", folder+"/cluster-ca.pem", name))
	}
	for name := range contents(t) {
		if info, err := os.Stat(name); err != nil || info.Mode() != 0o600 {
			t.Errorf("%s is not private: %v", name, err)
		}
	}
}

func TestBadNamesAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	requests := []Request{{}, {Hosts: []string{"a", "A."}}, {Hosts: []string{"a"}, Admins: []string{"../x"}}}
	for _, host := range []string{
		"", "..", "a/b", "a,b", "a b", "a\n", `a"`, "-a", "*.example", "${env:X}", "bücher.example", "a:1", "https://a",
		"[::1]:1", "0.0.0.0", "::", "fe80::1%eth0", "10.0.0.256", strings.Repeat("a", 64), strings.Repeat("a.", 130),
	} {
		requests = append(requests, Request{Hosts: []string{host}}, Request{Hosts: []string{"a"}, Addresses: []string{host}})
	}
	for _, request := range requests {
		if _, err := Generate(t.Context(), ".", request); err == nil || len(contents(t)) > 0 {
			t.Fatalf("%+v: %v", request, err)
		}
	}
}

func TestAllReplicasOrOperatorsCannotGoAtOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, three)
	before := contents(t)
	for want, request := range map[string]Request{
		"second cluster": {Hosts: []string{"cp-4"}, Remove: []string{"cp-1", "cp-2", "cp-3"}},
		"no operator":    {Remove: []string{"admin"}},
	} {
		_, err := Generate(t.Context(), ".", request)
		if err == nil || !strings.Contains(err.Error(), want) || !maps.Equal(before, contents(t)) {
			t.Errorf("%+v: got %v, want %q and no change", request, err, want)
		}
	}
}

func TestLaterRunsChangeOnlyWhatTheyMust(t *testing.T) {
	for name, test := range map[string]struct {
		request Request
		changed string // the files that were there, without their folders
		added   int
	}{
		"the same": {three, "", 0},
		"operator": {Request{Admins: []string{"alice@example.org"}}, "inventory.json", 5},
		"replica":  {Request{Hosts: []string{"cp-4"}}, "contexts.yaml inventory.json invitations.yaml slim-cp.yaml", 8},
		"remove":   {Request{Remove: []string{"cp-3"}}, "contexts.yaml inventory.json invitations.yaml slim-cp.yaml", 0},
		"address":  {Request{Addresses: []string{"lb"}}, "inventory.json invitations.yaml server.key server.pem slim-cp.yaml", 0},
		"renew":    {Request{Renew: true}, "cluster.key cluster.pem inventory.json operator.key operator.pem server.key server.pem", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			generate(t, three)
			before := contents(t)
			generate(t, test.request)
			after, changed := contents(t), map[string]bool{}
			for name := range before {
				if before[name] != after[name] {
					changed[path.Base(name)] = true
				}
			}
			got := strings.Join(slices.Sorted(maps.Keys(changed)), " ")
			if added := len(after) - len(before); got != test.changed || added != test.added {
				t.Errorf("it changed %q and added %d files", got, added)
			}
		})
	}
}

// With bootstrap_expect: 1, the first machine would form a second cluster when it is rebuilt.
func TestFirstReplicaLearnsOfLaterOnes(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, Request{Hosts: three.Hosts[:1]})
	generate(t, Request{Hosts: three.Hosts[1:]})
	if section := settingsOf(t, "replicas/cp-1").Cluster; section.BootstrapExpect != 3 || !section.StrictInit {
		t.Errorf("%+v", section)
	}
}

func TestEditsStay(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, three)
	edited := []string{"fleet.yaml", "replicas/cp-1/slim-cp.yaml", "replicas/cp-2/server.pem", "operators/admin/ca.pem"}
	for _, name := range edited {
		must.Succeed(t, write(name, []byte("mine")))
	}
	before := contents(t)
	for range 2 {
		result, after := generate(t, Request{Hosts: []string{"cp-4", "cp-5"}, Renew: true}), contents(t)
		for _, name := range append(edited, "replicas/cp-2/server.key") {
			if after[name] != before[name] {
				t.Errorf("%s was overwritten", name)
			}
		}
		if len(result.Warnings) != 3 || !strings.Contains(after["replicas/cp-1/slim-cp.yaml.new"], "cp-5:50053") {
			t.Errorf("the user does not learn what was left out: %q", result.Warnings)
		}
	}
}

func TestLostSourcesAreNotMadeAgain(t *testing.T) {
	for _, lost := range []string{"ca.key", "ca.pem", "cluster-ca.pem cluster-ca.key", "operator-ca.key", "key-1"} {
		for _, lose := range []func(string) error{os.Remove, func(name string) error { return os.Truncate(name, 20) }} {
			t.Chdir(t.TempDir())
			generate(t, three)
			for name := range strings.FieldsSeq(lost) {
				must.Succeed(t, lose(name))
			}
			before := contents(t)
			_, err := Generate(t.Context(), ".", Request{Renew: true})
			if err == nil || !strings.Contains(err.Error(), strings.Fields(lost)[0]) || !maps.Equal(before, contents(t)) {
				t.Errorf("without %s: %v", lost, err)
			}
		}
	}
}

func TestInterruptedRenewalIsMended(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, three)
	const stem = "replicas/cp-2/server"
	old := contents(t)[stem+".pem"]
	generate(t, Request{Renew: true})
	must.Succeed(t, write(stem+".pem", []byte(old)))
	generate(t, Request{})
	must.Succeed(t, verify(t, stem, CAFile, "cp-2.example.org"))
}

func TestOwnIntermediateCA(t *testing.T) {
	t.Chdir(t.TempDir())
	template := func(name string) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, NotAfter: time.Now().Add(caLife)}
	}
	root, rootKey, err := newCertificate(template("root"), nil, nil)
	must.Succeed(t, err)
	pair, err := tls.X509KeyPair(encodePEM(root), rootKey)
	must.Succeed(t, err)
	own, key, err := newCertificate(template("own"), root, pair.PrivateKey)
	must.Succeed(t, err)
	must.Succeed(t, write("root.pem", encodePEM(root)))
	must.Succeed(t, write("ca.pem", append(encodePEM(root, own), key...)))
	must.Succeed(t, write("ca.key", key))
	generate(t, three)
	must.Succeed(t, verify(t, "replicas/cp-1/server", "root.pem", "cp-1.example.org"))
	if strings.Contains(contents(t)["operators/admin/ca.pem"], "PRIVATE") {
		t.Error("the CA's key was handed out")
	}
}

func TestExpiry(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		generate(t, three)
		<-time.After(leafLife + day)
		if warnings := generate(t, Request{}).Warnings; len(warnings) != 7 {
			t.Errorf("seven certificates have expired: %q", warnings)
		}
		generate(t, Request{Renew: true})
		must.Succeed(t, verify(t, "replicas/cp-1/server", CAFile, "cp-1.example.org"))
		<-time.After(caLife)
		if _, err := Generate(t.Context(), ".", Request{Renew: true}); err == nil || !strings.Contains(err.Error(), "expired") {
			t.Errorf("with an expired CA: %v", err)
		}
	})
}
