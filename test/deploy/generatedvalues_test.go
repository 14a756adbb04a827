//go:build deploy

package deploy_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/clusterfiles"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// Not parallel: it sets the environment of a pod.
func TestGeneratedValuesCloseTheChart(t *testing.T) {
	folder := generateForKubernetes(t)
	values := []string{"--values", folder + "/values.yaml", "--values", folder + "/own-values.yaml"}
	rendered := render(t, values...)
	if !reflect.DeepEqual(rendered, render(t, values...)) {
		t.Error("two renderings differ")
	}
	for name, object := range rendered {
		kind := field(object, "spec type")
		if published := kind != none && kind != "ClusterIP"; strings.HasPrefix(name, "Secret/") || published != (name == "Service/slim-control-southbound") {
			t.Errorf("%s is rendered, with the type %s", name, kind)
		}
	}
	if ports := field(rendered, "Service/slim-control-southbound spec ports"); ports != "[map[name:south port:50052 targetPort:south]]" {
		t.Errorf("published are %s", ports)
	}
	file := rendered.configFile("slim-control-0")
	if wantText(t, file, "unix:///tmp/slim-cp.sock", "/snapshots/{{ .Release.Name }}"); strings.Contains(file, "50055") {
		t.Errorf("a port-forward would reach a listener without credentials:\n%s", file)
	}
	for name, value := range rendered.environment("slim-control-0", "10.1.2.3") {
		t.Setenv(name, value)
	}
	mounted := strings.ReplaceAll(file, field(rendered, container+" volumeMounts extra-secret mountPath")+"/", folder+"/replicas/pods/")
	settings, err := config.Parse("slim-cp.yaml", []byte(mounted))
	if must.Succeed(t, err); len(settings.Warnings)+len(settings.Unserved()) > 0 {
		t.Error(settings.Warnings, settings.Unserved())
	}
}

func TestGeneratedValuesMountTheGeneratedSecret(t *testing.T) {
	t.Parallel()
	folder := generateForKubernetes(t)
	name := field(render(t, "--values", folder+"/values.yaml"), podSpec+" volumes extra-secret secret secretName")
	if parseObjects(t, read(t, folder, clusterfiles.SecretFile))["Secret/"+name] == nil {
		t.Errorf("the pods wait for the Secret %s", name)
	}
}

func TestGeneratedValuesTakeTheUsersSourceRanges(t *testing.T) {
	t.Parallel()
	folder := generateForKubernetes(t)
	own := write(t, folder, clusterfiles.OwnValuesFile, "southboundService: {loadBalancerSourceRanges: [192.0.2.0/24]}")
	rendered := render(t, "--values", folder+"/values.yaml", "--values", own)
	if ranges := field(rendered, "Service/slim-control-southbound spec loadBalancerSourceRanges"); ranges != "[192.0.2.0/24]" {
		t.Errorf("the load balancer admits %s", ranges)
	}
}

// generateForKubernetes returns a generated directory with an address for sites, and settings that Helm could misread.
func generateForKubernetes(t *testing.T) string {
	t.Helper()
	folder := t.TempDir()
	write(t, folder, clusterfiles.SettingsFile, `
cluster: {snapshots: {path: "/snapshots/{{ .Release.Name }}"}, tls: {peer_identity: {mode: off}}}`)
	_, err := clusterfiles.Generate(t.Context(), folder, clusterfiles.Request{
		Kubernetes: true, Placement: clusterfiles.Kubernetes{Namespace: namespace, Image: "slim-cp:1"}, Addresses: []string{"cp.example.org"},
	})
	must.Succeed(t, err)
	return folder
}
