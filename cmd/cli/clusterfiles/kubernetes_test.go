package clusterfiles

import (
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

var pods = Request{Kubernetes: true, Placement: Kubernetes{Image: "registry.example.org:5000/slim-cp:1.2"}}

// value returns a text of values.yaml, or the texts of a list.
func value(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(ValuesFile)
	must.Succeed(t, err)
	tree, err := parseTree(content)
	must.Succeed(t, err)
	return strings.Join(flatten(tree)[path], " ")
}

func secretFiles(t *testing.T) map[string][]byte {
	t.Helper()
	content, err := os.ReadFile(SecretFile)
	must.Succeed(t, err)
	var secret struct{ Data map[string]string }
	must.Succeed(t, yaml.Unmarshal(content, &secret))
	files := map[string][]byte{}
	for name, encoded := range secret.Data {
		files[name], err = base64.StdEncoding.DecodeString(encoded)
		must.Succeed(t, err)
	}
	return files
}

func wantServedAs(t *testing.T, stem string, hosts ...string) {
	t.Helper()
	files := secretFiles(t)
	pair, err := tls.X509KeyPair(files[stem+".pem"], files[stem+".key"])
	must.Succeed(t, err)
	for _, host := range hosts {
		must.Succeed(t, pair.Leaf.VerifyHostname(host))
	}
}

func TestPodsGetTheKeysOfReplicasAndNoneOfACA(t *testing.T) {
	t.Chdir(t.TempDir())
	result := generate(t, pods)
	want := []string{"cluster-ca.pem", "cluster.key", "cluster.pem", "key-1", "operator-ca.pem", "server.key", "server.pem"}
	if got := slices.Sorted(maps.Keys(secretFiles(t))); !slices.Equal(got, want) {
		t.Errorf("the Secret has %v", got)
	}
	wantServedAs(t, "server", "slim-control.slim.svc", "slim-control.slim.svc.cluster.local", "127.0.0.1")
	wantServedAs(t, "cluster", "slim-control-8.slim-control-replicas.slim.svc")
	for path, want := range map[string]string{
		"replicaCount": "3", "image.repository": "registry.example.org:5000/slim-cp", "image.tag": "1.2",
		"localListener.socket": "true", "southboundService.enabled": "false", "config.cluster.site_address": "",
		"config.northbound.tls.client_ca.path": "/keys/operator-ca.pem", "config.encryption.keys": "${file:/keys/key-1}",
		"config.topology.registration_auth.type": "shared_secret", "config.northbound.roles.admin.names": "admin",
	} {
		if got := value(t, path); got != want {
			t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
	files := contents(t)
	wantTexts(t, files["operators/admin/"+ContextsFile], `"127.0.0.1:50051"`)
	wantTexts(t, files["operators/admin/"+InvitationsFile], `"slim-control.slim.svc:50052"`)
	wantTexts(t, files[".gitignore"], SecretFile)
	if again := generate(t, Request{}); len(again.Written)+len(again.Warnings)+len(result.Warnings) > 0 {
		t.Errorf("a second run writes %v, and the runs warn of %v", again.Written, slices.Concat(result.Warnings, again.Warnings))
	}
}

func TestChangesReachTheValuesAndRestartPodsOnlyForNewKeys(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, pods)
	for _, step := range []struct {
		request    Request
		path, want string
		newKeys    bool
	}{
		{Request{Pods: 5}, "replicaCount", "5", false},
		{Request{Readers: []string{"bob"}}, "config.northbound.roles.reader.names", "bob", false},
		{Request{Remove: []string{"bob"}}, "config.northbound.roles.reader.names", "", false},
		{Request{Renew: true}, "replicaCount", "5", true},
		{Request{Addresses: []string{"cp.example.org"}}, "southboundService.enabled", "true", true},
		{Request{Placement: Kubernetes{Image: "slim-cp@sha256:0a1b"}}, "image.tag", "0a1b", false},
		{Request{Placement: Kubernetes{Image: "registry:5000/slim-cp"}}, "image.repository", "registry:5000/slim-cp", false},
	} {
		const sum = "podAnnotations.checksum/keys"
		before, key := value(t, sum), secretFiles(t)["server.key"]
		generate(t, step.request)
		if got := value(t, step.path); got != step.want {
			t.Errorf("after %+v, %s is %q", step.request, step.path, got)
		}
		if restarts := value(t, sum) != before; restarts != step.newKeys || bytes.Equal(key, secretFiles(t)["server.key"]) == step.newKeys {
			t.Errorf("after %+v the pods restart: %v", step.request, restarts)
		}
	}
	wantServedAs(t, "server", "cp.example.org", "slim-control.slim.svc")
	if retired := generate(t, Request{Pods: 3}).Retired; len(retired) != 2 || retired[0].Name != "slim-control-3" {
		t.Errorf("%v are retired", retired)
	}
}

func TestSharedSettingsStayTextInTheValues(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, pods)
	must.Succeed(t, write(SettingsFile, []byte(`cluster: {snapshots: {path: "/snapshots/{{ .Release.Name }}"}}`)))
	generate(t, Request{})
	if got := value(t, "config.cluster.snapshots.path"); got != "/snapshots/{{`{{`}} .Release.Name }}" {
		t.Error(got)
	}
	for settings, want := range map[string]string{
		`cluster: {data_dir: /elsewhere}`:                  "the chart sets cluster.data_dir",
		`cluster: {tls: {peer_identity: {mode: require}}}`: "the pods share one certificate",
		`admin: {enabled: false}`:                          "the chart sets admin.enabled",
		`southbound: {endpoint: "0.0.0.0:443"}`:            "keeps the port 50052",
		`northbound: {endpoint: "0.0.0.0:8443"}`:           "keeps the port 50051",
	} {
		must.Succeed(t, write(SettingsFile, []byte(settings)))
		wantRefusal(t, Request{}, want)
	}
}

// The pods would take a new reader for an administrator, or keep their old certificates.
func TestEditedValuesOrSecretStopARun(t *testing.T) {
	for _, name := range []string{ValuesFile, SecretFile} {
		t.Chdir(t.TempDir())
		generate(t, pods)
		must.Succeed(t, write(OwnValuesFile, []byte("resources: {}")))
		must.Succeed(t, write(name, []byte(contents(t)[name]+"resources: {}\n")))
		wantRefusal(t, Request{Readers: []string{"bob"}}, name+" was edited", OwnValuesFile)
		must.Succeed(t, os.Remove(name))
		if generate(t, Request{Readers: []string{"bob"}}); contents(t)[OwnValuesFile] != "resources: {}" {
			t.Error("the user's own values are overwritten")
		}
	}
}

func TestPodsAndMachinesDoNotMix(t *testing.T) {
	t.Chdir(t.TempDir())
	wantRefusal(t, Request{Kubernetes: true}, "needs --image")
	wantRefusal(t, Request{Kubernetes: true, Placement: Kubernetes{Image: `slim-cp" $(id)`}}, "accepted is a name such as")
	wantRefusal(t, Request{Kubernetes: true, Placement: Kubernetes{Image: "slim-cp", Namespace: "Prod"}}, "lower-case")
	wantRefusal(t, Request{Kubernetes: true, Placement: pods.Placement, Pods: 10}, "1 to 9")
	wantRefusal(t, Request{Hosts: three.Hosts, Pods: 3}, "generated with --kubernetes")
	generate(t, pods)
	wantRefusal(t, three, "--replicas")
	wantRefusal(t, Request{Remove: []string{"slim-control-1"}}, "--replicas")
	wantRefusal(t, Request{Placement: Kubernetes{Namespace: "other"}}, "in the namespace slim")

	t.Chdir(t.TempDir())
	generate(t, three)
	wantRefusal(t, pods, "a cluster of machines")
}

func TestSecretAndCertificatesAreForTheChosenNamespace(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, Request{Kubernetes: true, Placement: Kubernetes{Image: "slim-cp", Namespace: "control"}})
	wantTexts(t, contents(t)[SecretFile], `namespace: "control"`)
	wantServedAs(t, "server", "slim-control.control.svc")
	wantServedAs(t, "cluster", "slim-control-0.slim-control-replicas.control.svc")
}

func TestSecretThatOthersCanReadGetsAWarning(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, pods)
	must.Succeed(t, os.Chmod(".", 0o750))
	must.Succeed(t, os.Chmod(SecretFile, 0o640))
	wantTexts(t, warningsOf(generate(t, Request{})), "other users can read "+SecretFile)
}

// The image stands in values.yaml, and in the commands that a run prints.
func TestInventoryWithADamagedImageStopsARun(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, pods)
	must.Succeed(t, write(inventoryFile, []byte(strings.Replace(contents(t)[inventoryFile], "slim-cp:1.2", "slim-cp 1.2", 1))))
	wantRefusal(t, Request{}, inventoryFile, "accepted is a name such as")
}
