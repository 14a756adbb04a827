//go:build deploy

package deploy_test

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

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
	must.Succeed(t, os.Mkdir(filepath.Join(folder, "cluster"), 0o700))
	for _, name := range []string{"ca.crt", "tls.crt", "tls.key"} {
		content, err := base64.StdEncoding.DecodeString(field(rendered, "Secret/slim-control-cluster-tls data "+name))
		must.Succeed(t, err)
		write(t, folder, "cluster/"+name, string(content))
	}
	for n := range 3 {
		pod := "slim-control-" + strconv.Itoa(n)
		hosts += fmt.Sprintf("fd00::1%d %s.slim-control-replicas.%s.svc\n", n, pod, namespace)
		// Only the mount points differ from a pod's.
		write(t, folder, fmt.Sprint(n, ".yaml"), strings.NewReplacer("/db/", folder+"/"+pod+"-", "/tls/", folder+"/", "/tmp/slim-cp.sock", "/run/"+pod).Replace(rendered.configFile(pod)))
	}
	write(t, folder, "hosts", hosts)
	// The replicas end with the shell, which is the first process of their namespace.
	wantText(t, run(t, "unshare", "--map-root-user", "--net", "--mount", "--pid", "--kill-child", "bash", "-ec", podsOnIPv6, "-", folder, binaries.Path("slim-cp")),
		"failure tolerance: 1")
}
