//go:build deploy

package deploy_test

import (
	"os"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// nodeChart has the parts of a rendered node chart that the patch relies on.
const nodeChart = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: slim}
spec:
  selector: {matchLabels: {app: slim}}
  template:
    metadata: {labels: {app: slim}}
    spec:
      containers: [{name: slim, image: slim, volumeMounts: [{name: config-volume, mountPath: /config.yaml}]}]
      volumes: [{name: config-volume, configMap: {name: slim}}]
`

func patchNodeChart(t *testing.T, api apiServer) {
	t.Helper()
	folder := t.TempDir()
	must.Succeed(t, os.CopyFS(folder, os.DirFS(root+"/deploy/node/kubernetes")))
	write(t, folder, "chart.yaml", nodeChart)
	patched := parseObjects(t, run(t, "kubectl", "kustomize", folder))["Deployment/slim"]
	must.Succeed(t, api.validate(namespace, patched))
	pod := at(patched, "spec template spec")
	dir := field(pod, "containers slim volumeMounts sidecar-certificates mountPath")
	wantText(t, field(pod, "initContainers slim-cp-sidecar args"), "--dir "+dir, "--listen 127.0.0.1:46360")
	wantText(t, read(t, folder, "values.yaml"), dir+"/node.key", "https://127.0.0.1:46360")
	if field(pod, "initContainers 0 restartPolicy") != "Always" || at(pod, "containers slim volumeMounts sidecar-settings") != nil {
		t.Errorf("the sidecar does not run beside the node, or the node can read its secrets: %v", pod)
	}
	mountSPIRE(t, api, folder)
	applyJoinedSite(t, api)
}

// mountSPIRE turns on the patch that the kustomization offers for a chart with spire.enabled.
func mountSPIRE(t *testing.T, api apiServer, folder string) {
	t.Helper()
	const volume = "{name: spire-agent-socket, hostPath: {path: /run/spire/agent-sockets}}, "
	write(t, folder, "chart.yaml", strings.Replace(nodeChart, "volumes: [", "volumes: ["+volume, 1))
	write(t, folder, "kustomization.yaml", strings.Replace(read(t, folder, "kustomization.yaml"), "# - ", "- ", 1))
	patched := parseObjects(t, run(t, "kubectl", "kustomize", folder))["Deployment/slim"]
	must.Succeed(t, api.validate(namespace, patched))
	wantText(t, field(patched, "spec template spec initContainers 0 volumeMounts spire-agent-socket mountPath"), "/tmp/spire-agent/public")
}

// applyJoinedSite checks what "group join --kubernetes" writes.
func applyJoinedSite(t *testing.T, api apiServer) {
	t.Helper()
	files, err := site.Site{
		Group: "berlin", Secret: "secret", Addresses: []string{"cp.example.org:50052"}, Listen: "0.0.0.0:46357", Sidecar: "127.0.0.1:46360",
		Kubernetes: true, Image: "registry.example.org:5000/slim-cp:1", External: "hub.example.org:443", LinkListen: "127.0.0.1:46358",
	}.Files()
	must.Succeed(t, err)
	folder := t.TempDir()
	for name, content := range files {
		write(t, folder, name, string(content))
	}
	write(t, folder, "chart.yaml", nodeChart)
	objects := parseObjects(t, run(t, "kubectl", "kustomize", folder))
	for _, name := range []string{"Deployment/slim", "Secret/slim-site", "Secret/slim-cp-sidecar", "Service/slim-links"} {
		must.Succeed(t, api.validate(namespace, objects[name]))
	}
	wantText(t, field(objects["Deployment/slim"], "spec template spec initContainers 0 image"), "registry.example.org:5000/slim-cp:1")
}
