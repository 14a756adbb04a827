//go:build deploy

package deploy_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// upgradeWithAPodDown runs a real StatefulSet controller, and plays the kubelet.
func upgradeWithAPodDown(t *testing.T, api apiServer) {
	const pods = "/api/v1/namespaces/rollout/pods/slim-control-"
	start(t, "kube-controller-manager", "--kubeconfig", api.kubeconfig, "--controllers=statefulset", "--leader-elect=false", "--secure-port=0")
	run(t, api.helm("install", "cp", chart, "--namespace", "rollout", "--create-namespace")...)
	upgrade := func(values string) error {
		_, err := try(api.helm("upgrade", "cp", chart, "--namespace", "rollout", "--set", values)...)
		return err
	}
	report := func(n int, ready string) {
		eventually(t, func() error {
			return api.call(http.MethodPatch, fmt.Sprint(pods, n, "/status"), `{"status": {"phase": "Running",
				"conditions": [{"type": "Ready", "status": "`+ready+`", "lastTransitionTime": "2020-01-01T00:00:00Z"}]}}`)
		})
	}
	uid := func(n int) string {
		pod, _ := api.ask(http.MethodGet, fmt.Sprint(pods, n), "") // A pod that is gone has none.
		return field(pod, "metadata uid")
	}
	settled := func(ready string) { // The controller has acted on the newest StatefulSet.
		eventually(t, func() error {
			set, err := api.ask(http.MethodGet, "/apis/apps/v1/namespaces/rollout/statefulsets/slim-control", "")
			if err == nil && (field(set, "status readyReplicas") != ready || field(set, "status observedGeneration") != field(set, "metadata generation")) {
				err = fmt.Errorf("status %v", at(set, "status"))
			}
			return err
		})
	}
	report(0, "False")
	report(1, "True")
	report(2, "True")
	settled("2")
	healthy := uid(1) + uid(2)

	wantText(t, fmt.Sprint(upgrade("config.tracing.log_level=warn")), "not ready: slim-control-0.", "upgradeWithPodsDown=true")
	check(t, upgrade("config.tracing.log_level=warn,updateStrategy.type=OnDelete"))
	settled("2")
	if uid(1)+uid(2) != healthy {
		t.Fatal("a healthy pod was replaced")
	}

	// The override shows what the refusal is for.
	check(t, upgrade("config.tracing.log_level=warn,upgradeWithPodsDown=true"))
	settled("1")
	report(0, "True")
	report(2, "True")
	eventually(t, func() error { // The rollout goes on meanwhile.
		for n := range 3 {
			report(n, "True")
		}
		return upgrade("config.tracing.log_level=warn")
	})

	// A replica that was removed from the cluster is not ready, and its pod is to go.
	eventually(t, func() error {
		report(0, "True")
		report(1, "True")
		report(2, "False")
		return upgrade("config.tracing.log_level=warn,replicaCount=1")
	})
}

// podsOnIPv6 gives each of three pods a network namespace whose only address outside loopback
// is of IPv6, and waits for their cluster. Its arguments are the folder and the binary.
const podsOnIPv6 = `
mount -t tmpfs none /run
mount --bind "$1/hosts" /etc/hosts
ip link add pods type bridge
ip link set pods up
for n in 0 1 2; do
  ip netns add pod$n
  ip link add to$n type veth peer name eth0 netns pod$n
  ip link set to$n master pods up
  ip -n pod$n address add fd00::1$n/64 dev eth0 nodad
  ip -n pod$n link set eth0 up
  ip -n pod$n link set lo up
  POD_NAME=slim-control-$n POD_IP=fd00::1$n ip netns exec pod$n "$2" serve --config "$1/$n.yaml" >&2 &
done
ip netns exec pod0 "$2" cluster status --wait --timeout 90s --server '[fd00::11]:50051'
ip netns exec pod0 bash -c ': </dev/tcp/fd00::12/50052'
`

func TestChartFormsAClusterOnIPv6Only(t *testing.T) {
	t.Parallel()
	rendered, folder, hosts := render(t), t.TempDir(), ""
	check(t, os.Mkdir(filepath.Join(folder, "cluster"), 0o700))
	for _, name := range []string{"ca.crt", "tls.crt", "tls.key"} {
		content, err := base64.StdEncoding.DecodeString(field(rendered, "Secret/slim-control-cluster-tls data "+name))
		check(t, err)
		write(t, folder, "cluster/"+name, string(content))
	}
	for n := range 3 {
		pod := "slim-control-" + strconv.Itoa(n)
		hosts += fmt.Sprintf("fd00::1%d %s.slim-control-replicas.%s.svc\n", n, pod, namespace)
		// Only the mount points differ from a pod's.
		write(t, folder, fmt.Sprint(n, ".yaml"), strings.NewReplacer("/db/", folder+"/"+pod+"-", "/tls/", folder+"/").Replace(rendered.configFile(pod)))
	}
	write(t, folder, "hosts", hosts)
	// The replicas end with the shell, which is the first process of their namespace.
	wantText(t, run(t, "unshare", "--map-root-user", "--net", "--mount", "--pid", "--kill-child", "bash", "-ec", podsOnIPv6, "-", folder, binaries.Path("slim-cp")),
		"failure tolerance: 1")
}
