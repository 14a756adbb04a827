//go:build kube

package kube_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	python     = "test/interop/venv/bin/python"
	nodeScript = "test/interop/slim_node.py"
	// underWay is how long a message may take on a busy machine.
	underWay = 5 * time.Second
)

// fleet is two real nodes with sidecars, and an application at each that sends numbered messages to
// the other. Paris runs on the machine and accepts the link. Berlin is a pod.
type fleet struct{ apps []*process.Process }

// startFleet returns when messages arrive.
func startFleet(r release, ca *authority.Authority) fleet {
	t := r.t
	t.Helper()
	controller := fmt.Sprintf(`controller: {endpoint: "https://slim-control.%s.svc:50052", tls: {ca_source: {type: file, path: %%q}}}`, r.namespace)
	startParis(t, fmt.Sprintf(controller, ca.CA()))
	berlin := startBerlin(r, fmt.Sprintf(controller, "/etc/slim-cp-sidecar/ca.pem"), ca.CA())
	r.await(operate(0, "status --wait --expect-nodes 2"), "Converged")

	return startApps(t, "paris", machine, "berlin", berlin)
}

// startApps starts an application at the node of each of two sites, and returns when messages arrive.
func startApps(t *testing.T, site, host, otherSite, otherHost string) fleet {
	t.Helper()
	app := func(host, name, other string) *process.Process {
		return start(t, inProject(t, python), inProject(t, "test/drills/app.py"), "http://"+host+":46357", name, "talk:"+other)
	}
	f := fleet{apps: []*process.Process{app(host, site, otherSite), app(otherHost, otherSite, site)}}
	for _, app := range f.apps {
		app.WaitStdout(t, "got ", waitTime)
	}
	return f
}

func startParis(t *testing.T, controller string) {
	t.Helper()
	folder := t.TempDir()
	sidecar := start(t, inProject(t, "bin/slim-cp"), "sidecar", "--dir", folder, "--config", write(t, t.TempDir(), "sidecar.yaml", controller))
	sidecar.WaitFor(t, "the sidecar", waitTime, func(line process.Line) bool { return strings.Contains(line.Text, "waiting for the node") })
	start(t, inProject(t, python), inProject(t, nodeScript), write(t, t.TempDir(), "node.yaml", fmt.Sprintf(`
runtime: {n_cores: 1}
services:
  slim/0:
    node_id: node-1
    domain_name: paris
    dataplane:
      servers: [{endpoint: "0.0.0.0:46357", tls: {insecure: true}, metadata: {external_endpoint: "%s:46357"}}]
    controller:
      clients:
        - endpoint: "https://127.0.0.1:46360"
          tls: {ca_source: {type: file, path: %[2]s/ca.pem}, source: {type: file, cert: %[2]s/node.pem, key: %[2]s/node.key}}
`, machine, folder)))
}

// nodeChart stands for what upstream's chart renders. The node has no image: it runs the machine's Python.
const nodeChart = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: slim}
spec:
  selector: {matchLabels: {app: slim}}
  template:
    metadata: {labels: {app: slim}}
    spec:
      securityContext: {fsGroup: %d}
      containers:
        - {name: slim, image: %q, command: [%q, %q, /config/node.yaml], volumeMounts: [{name: config, mountPath: /config}%s],
           resources: {requests: {cpu: 250m}}}
      volumes: [{name: config, configMap: {name: slim}}%s]
`

// startBerlin deploys a node with the files of deploy/node/kubernetes, and returns the pod's address.
func startBerlin(r release, controller, ca string) string {
	t := r.t
	t.Helper()
	folder := filepath.Join(r.folder, "berlin")
	must.Succeed(t, os.CopyFS(folder, os.DirFS(root+"/deploy/node/kubernetes")))
	var values struct {
		Slim struct{ Config map[string]any }
		Pod  struct {
			Group int `yaml:"fsGroup"`
		} `yaml:"podSecurityContext"`
	}
	must.Succeed(t, yaml.Unmarshal([]byte(read(t, folder+"/values.yaml")), &values))
	config, err := yaml.Marshal(values.Slim.Config)
	must.Succeed(t, err)
	write(t, folder, "node.yaml", string(config))
	write(t, folder, "sidecar.yaml", controller)

	venv, err := filepath.EvalSymlinks(inProject(t, "test/interop/venv"))
	must.Succeed(t, err)
	prefix := strings.TrimSpace(run(t, python, "-c", "import sys; print(sys.base_prefix)"))
	script, mounts, volumes := inProject(t, nodeScript), "", ""
	for path := range map[string]bool{"/usr": true, "/lib": true, "/lib64": true, prefix: true, venv: true, script: true} {
		if _, err := os.Stat(path); err == nil {
			name := fmt.Sprint("host-", len(mounts))
			mounts += fmt.Sprintf(", {name: %s, mountPath: %q, readOnly: true}", name, path)
			volumes += fmt.Sprintf(", {name: %s, hostPath: {path: %q}}", name, path)
		}
	}
	write(t, folder, "chart.yaml", fmt.Sprintf(nodeChart, values.Pod.Group, pauseImage, venv+"/bin/python", script, mounts, volumes))
	r.run(`cd berlin
		sed -i 's|newName: slim-cp, newTag: [0-9.]*|newName: ` + image + `, newTag: lab|' kustomization.yaml
		kubectl create configmap slim --from-file node.yaml
		kubectl create secret generic slim-cp-sidecar --from-file sidecar.yaml --from-file ca.pem=` + ca + `
		kubectl apply --kustomize .
		kubectl rollout status deployment slim`)
	return r.run("kubectl get pods --selector app=slim -o jsonpath='{.items[0].status.podIP}'")
}

// cost is what some time has cost the messages of both applications.
type cost struct {
	sent int
	lost []time.Time   // These are the times at which the lost ones were sent.
	gap  time.Duration // It is the longest time in which an application got nothing.
}

// costSince waits until both applications have got a message that was sent after the call, and judges
// those that were sent from a time until the call.
func (f fleet) costSince(t *testing.T, since time.Time) (c cost) {
	t.Helper()
	now := time.Now()
	for i, sender := range f.apps {
		var sent, got map[int]time.Time
		eventually(t, func() error {
			sent, got = reported(sender, "sent"), reported(f.apps[1-i], "got")
			for number := range got {
				if sent[number].After(now.Add(underWay)) {
					return nil
				}
			}
			return fmt.Errorf("no new message of application %d arrives", i)
		})
		var last time.Time
		for number := 0; sent[number].Before(now); number++ {
			switch {
			case sent[number].Before(since):
				continue
			case got[number].IsZero():
				c.lost = append(c.lost, sent[number])
			case !last.IsZero():
				c.gap = max(c.gap, got[number].Sub(last))
			}
			c.sent, last = c.sent+1, cmp.Or(got[number], last)
		}
	}
	return c
}

// wantNoLoss fails if a message was lost that was sent since a time. It returns how many were sent.
func (f fleet) wantNoLoss(t *testing.T, since time.Time) int {
	t.Helper()
	c := f.costSince(t, since)
	if len(c.lost) > 0 {
		const clock = "15:04:05.0"
		t.Fatalf("%d messages were lost, from %s to %s", len(c.lost), c.lost[0].Format(clock), c.lost[len(c.lost)-1].Format(clock))
	}
	return c.sent
}

// reported returns when an application has sent or got each message, by its number.
func reported(app *process.Process, event string) map[int]time.Time {
	times := map[int]time.Time{}
	for _, line := range app.Lines() {
		var flow string
		var number int
		var micros int64
		if _, err := fmt.Sscanf(line.Text, event+" %s %d %d", &flow, &number, &micros); err == nil {
			times[number] = time.UnixMicro(micros)
		}
	}
	return times
}
