//go:build kube

package kube_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
)

const chart = "deploy/helm/slim-cp"

// release is an installation of the chart, in a namespace of its own.
type release struct {
	t          *testing.T
	namespace  string
	kubeconfig string // It makes the namespace the current one.
	folder     string // The guide's commands run here.
}

// newRelease makes the namespace.
func newRelease(t *testing.T, namespace string) release {
	t.Helper()
	r := newWorkstation(t, namespace)
	r.run("kubectl create namespace " + namespace)
	return r
}

// newWorkstation is newRelease for a namespace that the test makes. If the test fails, it shows what the pods have said.
func newWorkstation(t *testing.T, namespace string) release {
	t.Helper()
	r := release{t: t, namespace: namespace, folder: t.TempDir()}
	r.kubeconfig = write(t, r.folder, "kubeconfig", read(t, os.Getenv("KUBECONFIG")))
	must.Succeed(t, os.Chmod(r.kubeconfig, 0o600))
	must.Succeed(t, os.Symlink(inProject(t, "deploy"), r.folder+"/deploy"))
	r.run("kubectl config set-context --current --namespace " + namespace)
	t.Cleanup(func() {
		if t.Failed() {
			text, _ := r.try(`kubectl get pods,pvc -o wide; kubectl get events --field-selector type=Warning | tail -n 20
				for pod in $(kubectl get pods -o name); do kubectl logs --all-containers --prefix --tail 30 $pod || true; done`)
			t.Log(text)
		}
		r.run("kubectl delete namespace --ignore-not-found --wait=false " + namespace)
	})
	return r
}

// try runs commands as an operator would type them.
func (r release) try(script string) (string, error) {
	return try("env", "--chdir", r.folder, "KUBECONFIG="+r.kubeconfig, "PATH="+inProject(r.t, "bin")+":"+os.Getenv("PATH"), "bash", "-eo", "pipefail", "-c", script)
}

func (r release) run(script string) string {
	r.t.Helper()
	stdout, err := r.try(script)
	must.Succeed(r.t, err)
	return stdout
}

// await repeats commands until they succeed and print a text.
func (r release) await(script, text string) {
	r.t.Helper()
	eventually(r.t, func() error {
		stdout, err := r.try(script)
		if err == nil && !strings.Contains(stdout, text) {
			return fmt.Errorf("%s printed no %q:\n%s", script, text, stdout)
		}
		return err
	})
}

// guide returns the commands under a heading of docs/kubernetes.md.
func (r release) guide(heading string) (script string) {
	r.t.Helper()
	for _, block := range page.Blocks(r.t, "kubernetes.md") {
		if block.Heading == heading && block.Language == "bash" {
			script += block.Text
		}
	}
	if script == "" {
		r.t.Fatalf("the guide has no commands under %q", heading)
	}
	return script
}

// callers are the least values that say who may call. The lab enforces no policy.
const callers = " --set networkPolicy.enabled=true,config.topology.registration_auth.type=none"

func (r release) install(chartAndFlags, values string) {
	r.t.Helper()
	write(r.t, r.folder, "values.yaml", values)
	r.run("helm install slim-cp " + chartAndFlags + " --wait --values values.yaml --set image.repository=" + image + ",image.tag=lab")
}

// installOlder installs the chart of an earlier commit.
func (r release) installOlder(commit, values string) {
	r.t.Helper()
	if _, err := try("git", "cat-file", "-e", commit); err != nil {
		r.t.Skipf("commit %s is not in this checkout", commit)
	}
	r.run("mkdir old && git -C " + inProject(r.t, ".") + " archive " + commit + " " + chart + " | tar -x -C old")
	r.install("old/"+chart+callers, values)
}

// upgrade returns the command that changes some values.
func upgrade(flags string) string {
	return "helm upgrade slim-cp " + chart + " --reuse-values " + flags
}

// operate returns an operator's command that runs in a pod.
func operate(pod int, command string) string {
	return fmt.Sprintf("kubectl exec slim-control-%d -- slim-cp %s", pod, command)
}

// awaitHealthy waits for the end of a rollout, and for exactly so many members, which all vote.
func (r release) awaitHealthy(members int) {
	r.t.Helper()
	r.run("kubectl rollout status statefulset slim-control")
	r.await(operate(0, "cluster status --wait --timeout 10s -o name")+` | wc -l | sed 's/.*/(&)/'`, fmt.Sprintf("(%d)", members))
}

// containers identifies the running containers of some pods. It changes if one restarts.
func (r release) containers(pods string) string {
	r.t.Helper()
	return r.run("kubectl get pods " + pods + " -o jsonpath='{..containerStatuses[*].containerID}'")
}
