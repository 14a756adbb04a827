//go:build deploy

package deploy_test

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

// engine is a Docker engine of one test. Its bridges, firewall rules, published ports and
// mounts are in namespaces of its own.
type engine struct {
	pid         int
	credentials []string // flags of curl
}

// startEngine points DOCKER_HOST at a new engine.
func startEngine(t *testing.T) engine {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a Docker engine needs root")
	}
	folder := t.TempDir()
	host := "unix://" + folder + "/s"
	t.Setenv("DOCKER_HOST", host)
	t.Setenv("DOCKER_CONFIG", folder)
	daemon := start(t, "unshare", "--net", "--mount", "sh", "-c", `ip link set lo up && exec dockerd "$@"`, "sh",
		"--config-file", write(t, folder, "daemon.json", "{}"), "--host", host, "--log-level", "error",
		"--data-root", folder+"/d", "--exec-root", folder+"/e", "--pidfile", folder+"/pid")
	t.Cleanup(func() { daemon.Terminate(t, waitTime) })
	waitOutput(t, "", "docker", "ps")
	removeContainersAfter(t)
	return engine{pid: daemon.Pid()}
}

// removeContainersAfter also shows their logs if the test failed.
func removeContainersAfter(t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		for name := range strings.FieldsSeq(run(t, "docker", "ps", "--all", "--format", "{{.Names}}")) {
			if t.Failed() {
				t.Logf("%s:\n%s", name, run(t, "sh", "-c", `docker logs --tail 30 "$0" 2>&1`, name))
			}
			run(t, "docker", "rm", "--force", name)
		}
	})
}

// onHost wraps a command so that it reaches containers and published ports.
func (e engine) onHost(command ...string) []string {
	return append([]string{"nsenter", "--net", "--target", strconv.Itoa(e.pid)}, command...)
}

func (e engine) get(url string) []string {
	curl := e.onHost("curl", "--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "--max-time", "10", url)
	return append(curl, e.credentials...)
}

// waitMetric waits until a metric of the admin listeners adds up to a value.
func (e engine) waitMetric(t *testing.T, name string, want float64, addresses ...string) {
	t.Helper()
	eventually(t, func() error {
		var sum float64
		for _, address := range addresses {
			text, err := try(e.get(address + "/metrics")...)
			if err != nil {
				return err
			}
			sum += scrape.Parse(t, text).Series[name]
		}
		if sum != want {
			return fmt.Errorf("%s is %v, want %v", name, sum, want)
		}
		return nil
	})
}

func TestReleaseImage(t *testing.T) {
	e := startEngine(t)
	run(t, "make", "image", "VERSION="+version)
	wantText(t, run(t, "docker", "run", "--name", "files", "slim-cp", "version"), version)
	wantText(t, run(t, "docker", "inspect", "--format", "{{.Config.User}}", "files"), "65532:65532")
	files := run(t, "sh", "-c", "docker export files | tar --list --verbose --numeric-owner | awk '{print $1, $2, $6}'")
	wantText(t, files, "drwxrwxrwt 0/0 tmp/", "drwx------ 65532/65532 var/lib/slim-cp/", "etc/ssl/certs/ca-certificates.crt")
	for _, name := range commands(t) {
		wantText(t, files, "-rwxr-xr-x 0/0 usr/local/bin/"+name+"\n")
	}
	t.Run("limits", e.testLimits)
	t.Run("compose", e.testCompose)
	t.Run("chart", e.testChart)
}

func (e engine) testLimits(t *testing.T) {
	removeContainersAfter(t)
	const admin, memory = "127.0.0.1:50054", "go_gc_gomemlimit_bytes"
	limited := []string{"docker", "run", "--detach", "--name", "limited", "--network", "host", "--memory", "60m", "--cpus", "1"}
	run(t, append(limited, "slim-cp")...)
	e.waitMetric(t, memory, 54<<20, admin)
	// The runtime keeps two threads under any quota, so this tells only on three processors or more.
	e.waitMetric(t, "go_sched_gomaxprocs_threads", float64(min(2, runtime.NumCPU())), admin)
	if heap := scrape.Parse(t, run(t, e.get(admin+"/metrics")...)).Series["go_memstats_heap_alloc_bytes"]; heap > 40<<20 {
		t.Errorf("an idle heap of %.0f bytes keeps the collector running", heap)
	}
	run(t, "docker", "update", "--memory", "100m", "limited")
	e.waitMetric(t, memory, 90<<20, admin)

	run(t, "docker", "rm", "--force", "limited")
	run(t, append(limited, "--env", "GOMEMLIMIT=40MiB", "slim-cp")...)
	e.waitMetric(t, memory, 40<<20, admin)
}

func (e engine) testCompose(t *testing.T) {
	folder := t.TempDir()
	removeContainersAfter(t)
	must.Succeed(t, os.CopyFS(folder, os.DirFS(root+"/deploy/compose")))
	compose := func(args string) []string {
		return append([]string{"docker-compose", "--file", folder + "/docker-compose.yaml"}, strings.Fields(args)...)
	}
	shell := func(script string) string {
		path := "PATH=" + string(binaries) + ":" + os.Getenv("PATH")
		return run(t, e.onHost("env", "--chdir", folder, path, "bash", "-ec", script)...)
	}
	shell(page.Section(t, "variations.md", "Docker and Compose")[0].Text)
	shell("slim-cp group join - < private/hub-a.invitation")
	waitOutput(t, "failure tolerance: 1", compose("exec -T cp-1 slim-cp cluster status")...)
	waitOutput(t, "+\n+\n+\n", "docker", "ps", "--filter", "health=healthy", "--format", "+")

	// The simulated fleet presents no secrets.
	shell(`sed -i '/^topology:/,$d' private/replicas/*/slim-cp.yaml
		docker-compose restart
		docker-compose exec -T cp-1 slim-cp cluster status --wait
		echo '` + fullMesh + `' | docker-compose exec -T cp-1 slim-cp topology apply --force -`)
	f := startFleet(t, "127.0.0.1:11052,127.0.0.1:12052,127.0.0.1:13052", folder+"/private/ca.pem", e.onHost()...)

	run(t, compose("kill cp-1")...)
	admin := folder + "/private/operators/admin/"
	e.credentials = []string{"--cacert", admin + "ca.pem", "--cert", admin + "operator.pem", "--key", admin + "operator.key"}
	e.waitMetric(t, "slimcp_southbound_sessions", fleetSize, "https://127.0.0.1:12054", "https://127.0.0.1:13054")
	f.wantDelivery(t)

	// The volumes outlive the containers.
	f.Kill(t)
	run(t, compose("down")...)
	run(t, compose("up -d")...)
	waitOutput(t, "failure tolerance: 1", compose("exec -T cp-1 slim-cp cluster status")...)
	wantText(t, shell(`export SLIM_CP_CONTEXT=admin SLIM_CP_CONTEXTS_FILE=private/operators/admin/contexts.yaml
		slim-cp node list --server 127.0.0.1:11051`), "group-1")
}

// The test is the kubelet and the StatefulSet controller here.
func (e engine) testChart(t *testing.T) {
	volumes, ca := t.TempDir(), authority.New(t)
	removeContainersAfter(t)
	run(t, "docker", "network", "create", "--subnet", "10.77.0.0/24", "pods")
	ca.Issue(t, "south")
	values := write(t, t.TempDir(), "values.yaml", "{image: {tag: latest}, tls: {southboundSecret: south}, config: {"+fullMesh+"}}")
	rendered := render(t, "--values", values)
	encode := func(file string) string { return base64.StdEncoding.EncodeToString([]byte(read(t, ca.Path(file)))) }
	rendered["Secret/south"] = map[string]any{"data": map[string]any{"tls.crt": encode("south.pem"), "tls.key": encode("south.key")}}
	status := []string{"docker", "exec", "slim-control-0", "slim-cp", "cluster", "status"}

	for ordinal := range 3 {
		runPod(t, rendered, volumes, ordinal, fmt.Sprint("10.77.0.1", ordinal))
		waitOutput(t, "ok", e.get(fmt.Sprintf("10.77.0.1%d:50054/livez", ordinal))...)
	}
	waitOutput(t, "failure tolerance: 1", status...)
	f := startFleet(t, "127.0.0.1:20000,127.0.0.1:20001,127.0.0.1:20002", ca.CA(), e.onHost()...)

	// A rolling update: each pod returns with its volume and another address.
	for ordinal := 2; ordinal >= 0; ordinal-- {
		pod, address := fmt.Sprint("slim-control-", ordinal), fmt.Sprint("10.77.0.2", ordinal)
		run(t, "docker", "stop", pod)
		run(t, "docker", "rm", pod)
		runPod(t, rendered, volumes, ordinal, address)
		waitOutput(t, "ok", e.get(address+":50054/readyz")...)
		f.wantDelivery(t)
	}

	// From three to five, and back.
	rendered[rendered.configMap()] = render(t, "--values", values, "--set", "replicaCount=5")[rendered.configMap()]
	runPod(t, rendered, volumes, 3, "10.77.0.23")
	runPod(t, rendered, volumes, 4, "10.77.0.24")
	waitOutput(t, "failure tolerance: 2", status...)
	for _, pod := range []string{"slim-control-4", "slim-control-3"} {
		run(t, "docker", "exec", "slim-control-0", "slim-cp", "cluster", "remove", pod)
		wantText(t, run(t, "docker", "wait", pod), "10")
	}
	waitOutput(t, "failure tolerance: 1", status...)
	f.wantDelivery(t)
}

// runPod runs a pod of the StatefulSet, and publishes its southbound port as 20000+ordinal.
func runPod(t *testing.T, rendered objects, volumes string, ordinal int, address string) {
	t.Helper()
	pod := fmt.Sprint("slim-control-", ordinal)
	command := []string{
		"docker", "run", "--detach", "--name", pod, "--hostname", pod, "--network", "pods", "--ip", address,
		"--network-alias", pod + "." + field(rendered, statefulSet+" spec serviceName") + "." + namespace + ".svc",
		"--publish", fmt.Sprintf("127.0.0.1:%d:%s", 20000+ordinal, field(rendered, container+" ports south containerPort")),
		"--user", field(rendered, podSpec+" securityContext runAsUser") + ":" + field(rendered, podSpec+" securityContext runAsGroup"),
		"--stop-timeout", field(rendered, podSpec+" terminationGracePeriodSeconds"), "--read-only", "--cap-drop", "ALL",
	}
	for name, value := range rendered.environment(pod, address) {
		command = append(command, "--env", name+"="+value)
	}
	for _, mount := range items(rendered, container+" volumeMounts") {
		folder := filepath.Join(volumes, pod, field(mount, "name"))
		fillVolume(t, rendered, at(rendered, podSpec+" volumes "+field(mount, "name")), folder)
		command = append(command, "--mount", fmt.Sprintf("type=bind,src=%s,dst=%s,readonly=%t", folder, field(mount, "mountPath"), at(mount, "readOnly") == true))
	}
	command = append(command, field(rendered, container+" image"))
	for _, arg := range items(rendered, container+" args") {
		command = append(command, fmt.Sprint(arg))
	}
	run(t, command...)
}

// fillVolume makes the folder of a volume, with the files of its ConfigMap or Secret.
func fillVolume(t *testing.T, rendered objects, volume any, folder string) {
	t.Helper()
	run(t, "install", "--directory", "--mode", "2770", "--group", field(rendered, podSpec+" securityContext fsGroup"), folder)
	plain, _ := at(rendered, "ConfigMap/"+field(volume, "configMap name")+" data").(map[string]any)
	for name := range plain {
		write(t, folder, name, field(plain, name))
	}
	encoded, _ := at(rendered, "Secret/"+field(volume, "secret secretName")+" data").(map[string]any)
	for name := range encoded {
		text, err := base64.StdEncoding.DecodeString(field(encoded, name))
		must.Succeed(t, err)
		write(t, folder, name, string(text))
	}
}
