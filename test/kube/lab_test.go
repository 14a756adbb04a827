//go:build kube

package kube_test

import (
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

const (
	// machine is the address of the lab's only machine, on the bridge of its pods.
	machine  = "10.88.0.1"
	pods     = "10.88.0.0/24"
	services = "10.89.0.0/24"
	// apiService is the address at which pods reach the API server.
	apiService = "10.89.0.1"

	image      = "localhost/slim-cp"
	pauseImage = "localhost/pause:lab"
	// guideImage is the name under which the guide has pushed that image.
	guideImage = "registry.example.org/slim-cp:0.11.0"
	// volumes is how many claims the tests may make. No volume is used twice, so a new claim is empty.
	volumes = 60
)

// startLab returns when Kubernetes can run the chart. kubectl and helm then talk to it.
func startLab(t *testing.T) {
	t.Helper()
	folder := os.Getenv(folderVariable)
	prepareMachine(t, folder)
	kubeconfig := startControlPlane(t, folder)
	startMachine(t, folder, kubeconfig)

	sleep, err := exec.LookPath("sleep")
	must.Succeed(t, err)
	importImage(t, pauseImage, `["sleep", "infinity"]`, sleep)
	importImage(t, image+":lab", `["slim-cp"]`, inProject(t, "bin/slim-cp"), inProject(t, "bin/slim-node"))
	run(t, "ctr", "--namespace", "k8s.io", "images", "tag", image+":lab", guideImage)

	storage := `
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: folders, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner`
	for n := range volumes {
		path := fmt.Sprint(folder, "/volume-", n)
		must.Succeed(t, os.Mkdir(path, 0o755))
		storage += fmt.Sprintf(`
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-%d}
spec:
  storageClassName: folders
  accessModes: [ReadWriteOnce]
  capacity: {storage: 10Gi}
  local: {path: %q}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [lab]}]}]}}`, n, path)
	}
	run(t, "kubectl", "create", "--filename", write(t, folder, "storage.yaml", storage))
	eventually(t, func() error {
		_, err := try("kubectl", "wait", "--for", "condition=Ready", "node/lab")
		return err
	})
}

// prepareMachine gives the lab its own copy of all that Kubernetes changes on a machine.
func prepareMachine(t *testing.T, folder string) {
	t.Helper()
	mount := func(source, target, kind string, flags uintptr, options string) {
		if err := syscall.Mount(source, target, kind, flags, options); err != nil {
			t.Fatalf("mount %s: %v", target, err)
		}
	}
	must.Succeed(t, syscall.Sethostname([]byte("lab")))
	// Mounted anew, each hierarchy begins at the lab's own group.
	must.Succeed(t, syscall.Unmount("/sys/fs/cgroup", syscall.MNT_DETACH))
	mount("groups", "/sys/fs/cgroup", "tmpfs", 0, "")
	for controllers := range hierarchies() {
		target := "/sys/fs/cgroup/" + strings.TrimPrefix(controllers, "name=")
		must.Succeed(t, os.Mkdir(target, 0o755))
		mount("groups", target, "cgroup", 0, strings.Replace(controllers, "name=", "none,name=", 1))
	}
	mount(write(t, folder, "resolv.conf", "nameserver "+machine+"\nsearch cluster.local\noptions ndots:5\n"), "/etc/resolv.conf", "", syscall.MS_BIND, "")
	for _, path := range []string{"/run", "/var/lib", "/var/log"} {
		must.Succeed(t, os.MkdirAll(folder+path, 0o755))
		mount(folder+path, path, "", syscall.MS_BIND, "")
	}
	// These settings belong to no namespace. The kubelet finds the values that it wants in plain files.
	for setting, value := range map[string]string{
		"vm/overcommit_memory": "1", "vm/panic_on_oom": "0", "kernel/panic": "10", "kernel/panic_on_oops": "1",
		"kernel/keys/root_maxkeys": "1000000", "kernel/keys/root_maxbytes": "25000000",
	} {
		mount(write(t, folder, setting, value), "/proc/sys/"+setting, "", syscall.MS_BIND, "")
	}
	mount("", "/", "", syscall.MS_REC|syscall.MS_SHARED, "")

	// A bridge without an address of its own takes that of a pod, and changes it when the pod ends.
	run(t, "ip", "-batch", write(t, folder, "network", `link set lo up
link add pods address 02:00:0a:58:00:01 up type bridge
address add `+machine+`/24 dev pods
route add `+services+` dev pods
`))
	write(t, "/proc/sys/net", "ipv4/ip_forward", "1")
	write(t, "/proc/sys/net", "bridge/bridge-nf-call-iptables", "1")
}

// startControlPlane returns the file with which every part logs in, as an administrator.
func startControlPlane(t *testing.T, folder string) (kubeconfig string) {
	t.Helper()
	ca := authority.New(t)
	ca.IssueWith(t, "api", func(c *x509.Certificate) {
		c.IPAddresses = append(c.IPAddresses, net.ParseIP(machine), net.ParseIP(apiService))
	})
	ca.IssueWith(t, "admin", func(c *x509.Certificate) { c.Subject.Organization = []string{"system:masters"} })
	kubeconfig = write(t, folder, "kubeconfig", fmt.Sprintf(`
clusters: [{name: lab, cluster: {server: "https://%s:6443", certificate-authority: %q}}]
users: [{name: lab, user: {client-certificate: %q, client-key: %q}}]
contexts: [{name: lab, context: {cluster: lab, user: lab}}]
current-context: lab`, machine, ca.CA(), ca.Path("admin.pem"), ca.Path("admin.key")))
	must.Succeed(t, os.Chmod(kubeconfig, 0o600))
	t.Setenv("KUBECONFIG", kubeconfig)
	for _, variable := range []string{"KUBECACHEDIR", "HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"} {
		t.Setenv(variable, folder+"/clients")
	}

	key := ca.Path("api.key")
	start(t, "etcd", "--data-dir", folder+"/etcd", "--unsafe-no-fsync")
	start(t, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--advertise-address", machine, "--service-cluster-ip-range", services,
		"--tls-cert-file", ca.Path("api.pem"), "--tls-private-key-file", key, "--client-ca-file", ca.CA(),
		"--service-account-key-file", key, "--service-account-signing-key-file", key, "--service-account-issuer=https://lab",
		"--kubelet-preferred-address-types=InternalIP", "--authorization-mode=RBAC")
	eventually(t, func() error {
		_, err := try("kubectl", "get", "--raw", "/readyz")
		return err
	})
	alone := []string{"--kubeconfig", kubeconfig, "--leader-elect=false", "--secure-port=0"}
	start(t, append([]string{"kube-controller-manager", "--root-ca-file", ca.CA(), "--flex-volume-plugin-dir", folder + "/plugins"}, alone...)...)
	start(t, append([]string{"kube-scheduler"}, alone...)...)
	return kubeconfig
}

// startMachine starts what runs on each machine of a cluster, and the name server.
func startMachine(t *testing.T, folder, kubeconfig string) {
	t.Helper()
	write(t, folder, "cni/pods.conflist", fmt.Sprintf(`{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods",
		"isDefaultGateway": true, "hairpinMode": true, "ipam": {"type": "host-local", "subnet": %q}}]}`, pods))
	// No part may raise a limit or lower its score for the OOM killer, since root in a container cannot.
	start(t, "containerd", "--config", write(t, folder, "containerd.toml", fmt.Sprintf(`version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = %q
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = %q}
`, pauseImage, folder+"/cni")))
	eventually(t, func() error {
		_, err := try("ctr", "version")
		return err
	})
	var files syscall.Rlimit
	must.Succeed(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
	start(t, "kubelet", "--kubeconfig", kubeconfig, "--node-ip", machine, "--config", write(t, folder, "kubelet.yaml", fmt.Sprintf(`
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [%s]
clusterDomain: cluster.local
resolvConf: ""
protectKernelDefaults: true
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: %d
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100 # Images cannot be pulled again.
volumePluginDir: %q
`, machine, files.Max, folder+"/plugins")))
	start(t, "kube-proxy", "--kubeconfig", kubeconfig, "--cluster-cidr", pods, "--oom-score-adj=0",
		"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
	// These are the times of kubeadm's name server, so a pod's old address lingers as it does there.
	start(t, "coredns", "-conf", write(t, folder, "Corefile", fmt.Sprintf(`. {
  bind %s
  kubernetes cluster.local {
    kubeconfig %s lab
    ttl 30
  }
  cache 30
}`, machine, kubeconfig)))
}
