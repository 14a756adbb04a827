//go:build deploy

package deploy_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// What a kubelet reports of a pod.
const (
	ready    = `{"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"}]}`
	notReady = `{"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}`
	removed  = `{"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}], "containerStatuses": [{"name": "slim-cp",
		"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": {"exitCode": 10}}}]}`
)

// rollout is a release under a real StatefulSet controller. The test plays the kubelet.
type rollout struct {
	t         *testing.T
	api       apiServer
	namespace string
}

// startRollout returns when the three pods exist.
func startRollout(t *testing.T, api apiServer, namespace string) rollout {
	t.Helper()
	r := rollout{t, api, namespace}
	run(t, api.helm("install", "cp", chart, callers, "--namespace", namespace, "--create-namespace")...)
	r.awaitSet("replicas", "3")
	return r
}

func (r rollout) upgrade(values string, flags ...string) (string, error) {
	return try(r.api.helm(append([]string{"upgrade", "cp", chart, callers, "--namespace", r.namespace, "--set", values}, flags...)...)...)
}

func (r rollout) accepts(values string, flags ...string) string {
	r.t.Helper()
	stdout, err := r.upgrade(values, flags...)
	must.Succeed(r.t, err)
	return stdout
}

func (r rollout) refuses(values string, because ...string) {
	r.t.Helper()
	_, err := r.upgrade(values)
	wantText(r.t, fmt.Sprint(err), because...)
}

func (r rollout) path(object string) string {
	return "/api/v1/namespaces/" + r.namespace + "/" + object
}

// get returns nil if an object does not exist.
func (r rollout) get(object string) any {
	found, _ := r.api.ask(http.MethodGet, r.path(object), "")
	return found
}

func (r rollout) pod(n int, path string) string {
	return field(r.get(fmt.Sprint("pods/slim-control-", n)), path)
}

// report sets the status of the first pods.
func (r rollout) report(statuses ...string) {
	r.t.Helper()
	for n, status := range statuses {
		eventually(r.t, func() error {
			return r.api.call(http.MethodPatch, r.path(fmt.Sprint("pods/slim-control-", n, "/status")), `{"status": `+status+`}`)
		})
	}
}

// awaitSet waits until the controller has acted on the newest StatefulSet, and has counted so many pods.
func (r rollout) awaitSet(counter, want string) {
	r.t.Helper()
	eventually(r.t, func() error {
		set, err := r.api.ask(http.MethodGet, "/apis/apps/v1/namespaces/"+r.namespace+"/statefulsets/slim-control", "")
		if err == nil && (field(set, "status "+counter) != want || field(set, "status observedGeneration") != field(set, "metadata generation")) {
			err = fmt.Errorf("status %v", at(set, "status"))
		}
		return err
	})
}

func upgradeWithAPodDown(r rollout) {
	const change = "config.tracing.log_level=warn"
	r.report(notReady, ready, ready)
	r.awaitSet("readyReplicas", "2")
	healthy := r.pod(1, "metadata uid") + r.pod(2, "metadata uid")

	r.refuses(change, "not ready: slim-control-0.", "upgradeWithPodsDown=true")
	r.accepts(change + ",updateStrategy.type=OnDelete")
	r.awaitSet("readyReplicas", "2")
	if r.pod(1, "metadata uid")+r.pod(2, "metadata uid") != healthy {
		r.t.Fatal("a healthy pod was replaced")
	}

	// The override shows what the refusal is for.
	r.accepts(change + ",upgradeWithPodsDown=true")
	r.awaitSet("readyReplicas", "1")
}

func correctATypo(r rollout) {
	r.report(ready, ready, ready)
	r.awaitSet("readyReplicas", "3")
	healthy := r.pod(0, "metadata uid") + r.pod(1, "metadata uid")
	configMap := "configmaps/" + r.pod(0, "spec volumes config configMap name")
	needed := func() string {
		return field(r.get(configMap), "data") + field(r.get("secrets/slim-control-cluster-tls"), "data") + field(r.get("serviceaccounts/slim-control"), "metadata uid")
	}
	before := needed()
	for _, values := range []string{
		"config.sessions.departure_grace=5minutes,tls.clusterSecret=misspelled,serviceAccount.name=misspelled",
		"config.sessions.departure_grace=5min",
		"config.sessions.departure_grace=5m",
	} {
		r.accepts(values)
		r.awaitSet("updatedReplicas", "1")
		if needed() != before || r.pod(0, "metadata uid")+r.pod(1, "metadata uid") != healthy {
			r.t.Fatalf("%s: the healthy pods, or what they need, have changed", values)
		}
	}

	// What no pod uses goes with the next upgrade.
	for updated := 2; updated <= 3; updated++ {
		r.report(ready, ready, ready)
		r.awaitSet("updatedReplicas", fmt.Sprint(updated))
	}
	r.report(ready, ready, ready)
	r.accepts("config.sessions.departure_grace=5m")
	if left := items(r.get("configmaps"), "items"); len(left) != 1 {
		r.t.Errorf("%d ConfigMaps are left", len(left))
	}
}

// correctTheInstallation has no ready pod, so the rollout does not get beyond the last one.
func correctTheInstallation(r rollout) {
	r.report(notReady, notReady, notReady)
	wantText(r.t, r.accepts("config.sessions.departure_grace=5m"), "no pod is ready", "delete pod")
	wantText(r.t, field(r.get("configmaps/"+r.pod(0, "spec volumes config configMap name")), "data"), "departure_grace: 5m")
}

func keepTheIdentity(r rollout) {
	r.report(ready, ready, ready)
	r.refuses("fullnameOverride=slim-contrl", "would replace the cluster slim-control by an empty one")
	r.refuses("nameOverride=other", "set it to slim-cp")
	r.refuses("config.database.path=/db/other.db", "keep their state in /db/controlplane.db.d")
	r.accepts("config.database.type=raft") // The directory is the same.
}

func scaleDown(r rollout) {
	r.report(ready, ready, ready)
	r.refuses("replicaCount=1", "1 of 3 members are no quorum", "for slim-control-2, slim-control-1")
	r.report(ready, notReady)
	r.refuses("replicaCount=2", "not ready: slim-control-1")
	r.report(ready, ready, removed)
	r.refuses("replicaCount=1", "1 of 2 members are no quorum")
	r.accepts("replicaCount=2", "--dry-run=server")
	r.report(notReady, removed)
	r.accepts("replicaCount=1", "--dry-run=server")
	r.report(ready, notReady, notReady) // Replicas whose machines are dead never learn of their removal.
	r.accepts("replicaCount=1", "--dry-run=server")

	// Members remain members while they are stopped.
	must.Succeed(r.t, r.api.call(http.MethodPatch, r.path("pods/slim-control-1/status"), `{"status": {"containerStatuses": null}}`))
	must.Succeed(r.t, r.api.call(http.MethodPatch, r.path("pods/slim-control-2/status"), `{"status": {"containerStatuses": null}}`))
	r.refuses("replicaCount=0,recovery.replica=slim-control-0", "the pod slim-control-0 still exists")
	r.accepts("replicaCount=0")
	r.awaitSet("replicas", "0")
	r.refuses("replicaCount=1", "1 of 3 members are no quorum")
	r.deleteClaims(1, 2)
	r.accepts("replicaCount=1")
}

func (r rollout) deleteClaims(pods ...int) {
	r.t.Helper()
	for _, n := range pods {
		claim := r.path(fmt.Sprint("persistentvolumeclaims/data-slim-control-", n))
		must.Succeed(r.t, r.api.call(http.MethodPatch, claim, `{"metadata": {"finalizers": null}}`))
		must.Succeed(r.t, r.api.call(http.MethodDelete, claim, ""))
	}
}

// recoverOnce tries the ways in which a recovery would leave two clusters.
func recoverOnce(r rollout) {
	const recovery = "replicaCount=0,recovery.confirm=true,recovery.replica=slim-control-"
	r.accepts("replicaCount=0")
	r.awaitSet("replicas", "0")
	r.accepts(recovery + "1")
	r.accepts(recovery + "1")
	for _, values := range []string{"replicaCount=3", "replicaCount=0", recovery + "0"} {
		r.refuses(values, "slim-control-1 was recovered", "delete pvc data-slim-control-0 data-slim-control-2")
	}
	r.deleteClaims(0, 2)
	r.accepts("replicaCount=3")
	r.awaitSet("replicas", "3")

	_, err := try(r.api.helm("rollback", "cp", "--namespace", r.namespace)...)
	wantText(r.t, fmt.Sprint(err), "would stop all pods and recover again")
	r.awaitSet("replicas", "3")
	run(r.t, r.api.helm("rollback", "cp", "5", "--namespace", r.namespace)...)
	r.accepts("replicaCount=3")
}

func shrinkWhatNeverRan(r rollout) {
	r.report(notReady)
	r.accepts("replicaCount=1")
}

// checkBeforeTheUpgrade runs the command of the hook on its file.
func checkBeforeTheUpgrade(r rollout) {
	t := r.t
	must.Succeed(t, r.api.call(http.MethodPost, r.path("pods/slim-control-0/binding"), "{metadata: {name: slim-control-0}, target: {name: machine}}"))
	r.report(ready, ready, ready)
	hooks := func(values string) objects {
		var manifest string
		for _, hook := range items(parseObjects(t, r.accepts(values, "--dry-run=server", "--output=yaml"))[none+"/"+none], "hooks") {
			manifest += "---\n" + field(hook, "manifest") + "\n"
		}
		return parseObjects(t, manifest)
	}
	rendered := hooks("config.sessions.departure_grace=5minutes")
	pod := rendered["Pod/slim-control-preflight"]
	must.Succeed(t, r.api.validate(r.namespace, pod))
	wantText(t, field(pod, "spec containers 0 args"), "[config check --config /etc/slim-cp/slim-cp.yaml]")
	file := write(t, t.TempDir(), "slim-cp.yaml", field(rendered, "ConfigMap/"+field(pod, "spec volumes config configMap name")+" data slim-cp.yaml"))
	_, err := try("env", "POD_NAME=slim-control-0", binaries.Path("slim-cp"), "config", "check", "--config", file)
	wantText(t, fmt.Sprint(err), "sessions.departure_grace")
	if left := hooks("preflight=false"); len(left) > 0 {
		t.Errorf("preflight=false leaves %v", left)
	}
}
