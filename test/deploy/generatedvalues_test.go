//go:build deploy

package deploy_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/internal/clusterfiles"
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
	if check(t, err); len(settings.Warnings)+len(settings.Unserved()) > 0 {
		t.Error(settings.Warnings, settings.Unserved())
	}
}

// generateForKubernetes returns a generated directory with an address for sites, and settings that Helm could misread.
func generateForKubernetes(t *testing.T) string {
	t.Helper()
	folder := t.TempDir()
	write(t, folder, clusterfiles.SettingsFile, `
cluster: {snapshots: {path: "/snapshots/{{ .Release.Name }}"}, tls: {peer_identity: {mode: off}}}`)
	_, err := clusterfiles.Generate(t.Context(), folder, clusterfiles.Request{
		Kubernetes: true, Place: clusterfiles.Kubernetes{Namespace: namespace, Image: "slim-cp:1"}, Addresses: []string{"cp.example.org"},
	})
	check(t, err)
	return folder
}
