//go:build deploy

package deploy_test

import (
	"os"
	"testing"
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
	check(t, os.CopyFS(folder, os.DirFS(root+"/deploy/node/kubernetes")))
	write(t, folder, "chart.yaml", nodeChart)
	patched := parseObjects(t, run(t, "kubectl", "kustomize", folder))["Deployment/slim"]
	check(t, api.validate(namespace, patched))
	pod := at(patched, "spec template spec")
	dir := field(pod, "containers slim volumeMounts sidecar-certificates mountPath")
	wantText(t, field(pod, "initContainers slim-cp-sidecar args"), "--dir "+dir, "--listen 127.0.0.1:46360")
	wantText(t, read(t, folder, "values.yaml"), dir+"/node.key", "https://127.0.0.1:46360")
	if field(pod, "initContainers 0 restartPolicy") != "Always" || at(pod, "containers slim volumeMounts sidecar-settings") != nil {
		t.Errorf("the sidecar does not run beside the node, or the node can read its secrets: %v", pod)
	}
}
