//go:build deploy

package deploy_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/page"
)

const (
	// nodeProgram stands for upstream's program, whose node the bindings contain.
	nodeProgram = `#!/bin/sh
export PYTHONHOME=/opt/python PYTHONPATH=/opt/packages LD_LIBRARY_PATH=/opt/python/lib:/opt/libraries
exec /opt/python/bin/python3 /opt/slim_node.py "$2"
`
	// pythonVolumes prints the flags of "docker run" that lend a container this Python.
	pythonVolumes = `import sys, sysconfig
print(f"--volume={sys.base_prefix}:/opt/python:ro")
print(f"--volume={sysconfig.get_path('purelib')}:/opt/packages:ro")
print(f"--volume=/usr/lib/{sysconfig.get_config_var('MULTIARCH')}:/opt/libraries:ro")`

	invitingReplica = `
northbound: {endpoint: "127.0.0.1:50051", tls: {insecure: true}}
southbound: {endpoint: "127.0.0.1:20052", tls: {source: {type: file, cert: /etc/slim-cp/cp.pem, key: /etc/slim-cp/cp.key}}}
database: {type: raft, path: /var/lib/slim-cp}
topology:
  links: [{group: hub-a, neighbors: ["*"]}, {group: hub-b, neighbors: ["*"]}]
  registration_auth: {type: shared_secret}
`
)

// startSiteMachine returns the shell of a machine with a running replica and the program of a real node.
func startSiteMachine(t *testing.T, deb string) func(string) string {
	t.Helper()
	ca, files := authority.New(t), t.TempDir()
	ca.Issue(t, "cp")
	run(t, "cp", ca.Path("cp.pem"), ca.Path("cp.key"), "test/interop/slim_node.py", files)
	run(t, "cp", ca.CA(), filepath.Join(files, "ca.pem"))
	write(t, files, "slim", nodeProgram)
	write(t, files, "slim-cp.yaml", invitingReplica)
	flags := strings.Split(strings.TrimSpace(run(t, "test/interop/venv/bin/python", "-c", pythonVolumes)), "\n")
	// Docker would let everybody listen on low ports, and a client could take one of the default ports.
	shell := startMachine(t, deb, append(flags, "--volume", files+":/files:ro",
		"--add-host", "hub-a.example.org:127.0.0.1", "--add-host", "hub-b.example.org:127.0.0.1",
		"--sysctl", "net.ipv4.ip_unprivileged_port_start=1024", "--sysctl", "net.ipv4.ip_local_port_range=51000 60999")...)
	shell(`cd /files && dpkg -i /slim-cp.deb && install slim /usr/local/bin && install slim_node.py /opt &&
		install -m 644 cp.* slim-cp.yaml /etc/slim-cp && systemctl start slim-cp`)
	return shell
}

// testJoinedSite runs a hub on port 443 under the packaged units, by the commands that "group join" prints.
func testJoinedSite(t *testing.T, deb string) {
	shell := startSiteMachine(t, deb)
	for _, group := range []string{"hub-a", "berlin"} {
		shell("slim-cp group invite " + group + " --address 127.0.0.1:20052 --ca-file /files/ca.pem > " + group + ".invitation")
	}
	wantPing := func() {
		t.Helper()
		shell("timeout 120 sh -c 'until slim-cp ping hub-a berlin; do sleep 1; done'")
	}
	startPrinted := func(printed string) []string {
		t.Helper()
		commands := strings.Split(strings.TrimSpace(printed), "\n  ")[1:]
		shell(strings.Join(commands, " && "))
		return commands
	}
	const joinHub = "slim-cp group join hub-a.invitation --dir /etc/slim --external-endpoint hub-a.example.org:443"
	// A node that dialled its sidecar through this proxy would never register.
	shell("echo HTTPS_PROXY=http://127.0.0.1:1 > /etc/default/slim-cp-node")
	commands := startPrinted(shell(joinHub))
	guide := map[string]string{}
	for _, block := range page.Blocks(t, "join.md") {
		guide[block.Heading] = block.Text
	}
	wantText(t, guide["Port 443"], commands...)

	const joinBerlin = "slim-cp group join berlin.invitation --listen 127.0.0.1:26357 --sidecar-listen 127.0.0.1:26360"
	wantText(t, shell(joinBerlin), "--dir /etc/slim")
	shell(`systemd-run --unit berlin-sidecar slim-cp sidecar --config /slim-site/sidecar.yaml &&
		systemd-run --unit berlin-node slim --config /slim-site/node.yaml`)
	wantPing()
	wantText(t, shell("cd /etc/slim && stat -c '%U %G %a' . node.yaml secret .secret-*"),
		"root slim-cp-sidecar 750\nroot slim-cp-sidecar 640\nslim-cp-sidecar slim-cp-sidecar 600\nroot root 600\n")

	const nodePID = "systemctl show slim-cp-node -p MainPID"
	before := shell(nodePID)
	startPrinted(shell(joinHub))
	shell("systemctl restart slim-cp-sidecar")
	if wantPing(); shell(nodePID) != before {
		t.Error("the node has not outlived a second join and a restart of its sidecar")
	}

	// A site that was started by hand moves under the units, as its join has said.
	shell("systemctl stop slim-cp-node slim-cp-sidecar berlin-node berlin-sidecar && rm -r /etc/slim && mv /slim-site /etc/slim")
	startPrinted(shell(joinBerlin + " --dir /etc/slim --node-id moved --low-latency"))
	waitOutput(t, "berlin/moved", "docker", "exec", "machine", "slim-cp", "node", "list")
	// To connect to a Unix socket, a user must be allowed to write to it.
	const asAnotherUser = "setpriv --reuid slim-cp --regid slim-cp --clear-groups"
	shell("timeout 60 sh -c 'until " + asAnotherUser + " test -w /run/slim-cp-node/node.sock; do sleep 1; done'")

	shell("dpkg --purge slim-cp && ! pgrep -x 'slim-cp|python3' && test -s /etc/slim/secret")
}
