//go:build e2e

package e2e_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// site is the installation of docs/deploy.md. Folders and ports stand in for its machines,
// and the test for systemd and ssh.
type site struct {
	t           *testing.T
	root        string            // holds a folder for each machine
	folder      string            // the working directory, the same on all machines
	addresses   map[string]string // by the HOST:PORT of the pages
	environment string            // the variables and functions that the pages have defined
	open        bool              // nodes need no secret, because the simulated fleet has none
	deadAfter   string            // replaces the default of autopilot.dead_after
	replicas    map[string]*process.Replica
	watchers    []*process.Process // commands that run until Ctrl-C
}

// workstation is the machine of the operator.
const workstation = ""

// standIns are the commands of the pages that need real machines.
const standIns = `
systemd-sysusers() { :; }
chown() { :; }
ssh() { local host=${1#root@}; "${@:2:$#-2}" "$MACHINES/${host%%.*}${!#}"; }
scp() {
  local word host words=()
  for word; do
    if [[ $word == root@* ]]; then host=${word#root@}; word=$MACHINES/${host%%.*}${word#*:}; fi
    words+=("$word")
  done
  cp "${words[@]}"
}
`

var (
	siteMachines = []string{"cp-1", "cp-2", "cp-3"}
	siteAddress  = regexp.MustCompile(`(cp-\d\.example\.(?:org|net)|0\.0\.0\.0|127\.0\.0\.1):500\d\d`)
	sitePath     = regexp.MustCompile(`/(etc|run|var/lib|usr/local/bin)/slim-cp`)
	systemctl    = regexp.MustCompile(`(?m)^systemctl (\w+|enable --now) slim-cp$`)
	definition   = regexp.MustCompile(`(?m)^export .*\n|^\w+\(\) \{\n(?s:.*)^\}\n`)
)

// newSite follows the guide until a cluster of three has its topology.
func newSite(t *testing.T) *site {
	t.Helper()
	s := installSite(t)
	s.start()
	return s
}

// installSite follows the guide until the machines have their files.
func installSite(t *testing.T) *site {
	t.Helper()
	root := t.TempDir()
	s := &site{t: t, root: root, folder: root, addresses: map[string]string{}, replicas: map[string]*process.Replica{}}
	s.write(filepath.Join(root, "hosts"), "127.0.0.1 localhost cp-1.example.org cp-2.example.org cp-3.example.org cp-4.example.org cp-5.example.org cp-2.example.net\n")
	for _, name := range append([]string{"cp-4", "cp-5"}, siteMachines...) {
		s.shell(name, fmt.Sprintf(`mkdir -p /var/lib/slim-cp "$(dirname /usr/local/bin/slim-cp)"
			ln -s %q /usr/local/bin/slim-cp`, binaries.Path("slim-cp")))
	}
	s.section("deploy.md", "1. Generate the files")
	s.folder = filepath.Join(root, "slim-cluster")
	s.section("deploy.md", "2. Copy the folders")
	return s
}

func (s *site) start() {
	s.t.Helper()
	for _, heading := range []string{"3. Start the replicas", "4. Connect", "5. Say which groups to link"} {
		s.section("deploy.md", heading)
	}
	s.awaitOutput("cluster status", "failure tolerance: 1")
}

func (s *site) write(path, text string) {
	s.t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// localize replaces the ports and paths in a text for a machine.
func (s *site) localize(machine, text string) string {
	text = siteAddress.ReplaceAllStringFunc(text, func(address string) string {
		host, port, _ := strings.Cut(address, ":")
		address = strings.Replace(address, ".net:", ".org:", 1) // A machine keeps its ports in another domain.
		if !strings.HasPrefix(host, "cp-") {
			host, address = "127.0.0.1", machine+".example.org:"+port
		}
		if s.addresses[address] == "" {
			s.addresses[address] = process.Loopback(process.FreePort(s.t))
		}
		return strings.Replace(s.addresses[address], "127.0.0.1", host, 1)
	})
	if machine != workstation {
		text = sitePath.ReplaceAllString(text, filepath.Join(s.root, machine)+"$0")
	}
	// The simulated fleet numbers its groups.
	return strings.NewReplacer("contexts.yaml", "contexts.yaml.local", "berlin/node-1", "group-1/node-1").Replace(text)
}

// localizeFiles adapts copies of the generated files, so that "config generate" sees no edit.
func (s *site) localizeFiles(machine string) {
	contexts, _ := filepath.Glob(filepath.Join(s.folder, "operators/*/contexts.yaml")) // The pattern is valid.
	for _, path := range contexts {
		s.localizeContext(path)
	}
	path := filepath.Join(s.root, machine, "etc/slim-cp/slim-cp.yaml")
	content, err := os.ReadFile(path)
	if err != nil || strings.Contains(string(content), s.root) {
		return
	}
	text := strings.Replace(string(content), "\ncluster:", `
sessions: {shutdown_delay: 0s}
cluster:
  autopilot: {stabilization_time: 300ms}
  snapshots: {interval: 1s}`, 1)
	if s.deadAfter != "" {
		text = strings.Replace(text, "autopilot: {", "autopilot: {dead_after: "+s.deadAfter+", ", 1)
	}
	if s.open {
		text, _, _ = strings.Cut(text, "\ntopology:")
	}
	s.write(path, s.localize(machine, text))
}

// localizeContext gives a context a copy with the test's ports. "group invite" finds its addresses beside
// the CA, so the copy names the CA by a link in a folder that has those addresses too.
func (s *site) localizeContext(path string) {
	folder := filepath.Dir(path)
	contexts, err := os.ReadFile(path)
	invitations, otherErr := os.ReadFile(filepath.Join(folder, "invitations.yaml"))
	if err != nil || otherErr != nil {
		return // The folder has been moved.
	}
	local := filepath.Join(folder, "local")
	if os.Mkdir(local, 0o700) == nil {
		if err := os.Symlink("../ca.pem", filepath.Join(local, "ca.pem")); err != nil {
			s.t.Fatal(err)
		}
	}
	s.write(filepath.Join(local, "invitations.yaml"), s.localize(workstation, string(invitations)))
	s.write(path+".next", s.localize(workstation, strings.Replace(string(contexts), "ca_file: ca.pem", "ca_file: local/ca.pem", 1)))
	if err := os.Rename(path+".next", path+".local"); err != nil { // A watcher may be reading it.
		s.t.Fatal(err)
	}
}

// spec runs a script in a mount namespace of its own, where the names of the machines lead to loopback.
func (s *site) spec(machine, script string) process.Spec {
	s.localizeFiles(machine)
	prelude := `mount --bind "$MACHINES/hosts" /etc/hosts` + standIns + s.environment
	if machine != workstation { // A replica's machine has no operator's credentials.
		prelude += "unset ${!SLIM_CP_@}\n"
	}
	return process.Spec{
		Name: script, Path: "unshare", Dir: s.folder,
		Args: []string{"--map-root-user", "--mount", "bash", "-euo", "pipefail", "-c", s.localize(machine, prelude+script)},
		Env:  []string{"MACHINES=" + s.root, "HOME=" + s.root, "PATH=" + string(binaries) + string(os.PathListSeparator) + os.Getenv("PATH")},
	}
}

// shell runs commands that must succeed, and returns their output. process.Run would bury
// a failure under the output of all earlier commands.
func (s *site) shell(machine, script string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 4*clusterTime)
	defer cancel()
	spec := s.spec(machine, script)
	command := exec.CommandContext(ctx, spec.Path, spec.Args...)
	command.Dir, command.Env, command.WaitDelay = spec.Dir, append(os.Environ(), spec.Env...), time.Second
	output, err := command.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%v on %q:\n%s\n%s", err, machine, script, output)
	}
	return string(output)
}

// service does what systemctl would.
func (s *site) service(machine, verb string) {
	s.t.Helper()
	switch verb {
	case "start", "enable --now":
		spec := s.spec(machine, "exec /usr/local/bin/slim-cp serve --config /etc/slim-cp/slim-cp.yaml")
		spec.Name = machine
		s.replicas[machine] = &process.Replica{Process: process.Start(s.t, spec)}
		s.replicas[machine].WaitRunning(s.t)
	case "stop":
		s.replicas[machine].Terminate(s.t, process.ReplicaStop)
	case "restart":
		s.service(machine, "stop")
		s.service(machine, "start")
	case "reload":
		s.localizeFiles(machine)
		s.replicas[machine].Signal(s.t, syscall.SIGHUP)
	default:
		s.t.Fatalf("unknown command: systemctl %s", verb)
	}
}

// follow runs the bash blocks of a page. before has what happens before a section, by its
// heading. It leaves out the sections in skipped.
func (s *site) follow(name string, before map[string]func(), skipped ...string) {
	s.t.Helper()
	blocks := slices.DeleteFunc(page.Blocks(s.t, name), func(block page.Block) bool { return slices.Contains(skipped, block.Heading) })
	for i, block := range blocks {
		if happen := before[block.Heading]; happen != nil {
			happen()
			delete(before, block.Heading)
		}
		s.run(block, blocks[i+1:])
	}
	for heading := range before {
		s.t.Fatalf("%s has no commands under %q", name, heading)
	}
}

// section runs the bash blocks under one heading of a page.
func (s *site) section(name, heading string) {
	s.t.Helper()
	blocks := page.Section(s.t, name, heading)
	for i, block := range blocks {
		s.run(block, blocks[i+1:])
	}
}

// afterEachReplica begins a block that runs between the replicas of the block before it.
const afterEachReplica = "# on your workstation, after each replica\n"

func (s *site) run(block page.Block, following []page.Block) {
	s.t.Helper()
	if block.Language != "bash" || strings.HasPrefix(block.Text, afterEachReplica) {
		return
	}
	if strings.HasSuffix(block.Text, "# until Ctrl-C\n") {
		s.watchers = append(s.watchers, process.Start(s.t, s.spec(workstation, "exec "+block.Text)))
		return
	}
	for _, machine := range machinesOf(block.Text) {
		verbs := systemctl.FindAllStringSubmatch(block.Text, -1)
		for i, script := range systemctl.Split(block.Text, -1) {
			s.shell(machine, script)
			if i < len(verbs) {
				s.service(machine, verbs[i][1])
			}
		}
		if len(following) > 0 && strings.HasPrefix(following[0].Text, afterEachReplica) {
			s.shell(workstation, following[0].Text)
		}
	}
	s.environment += definition.FindString(block.Text)
}

// machinesOf says where a block runs, by its first line.
func machinesOf(block string) []string {
	first, _, _ := strings.Cut(block, "\n")
	switch {
	case strings.HasPrefix(first, "# on each replica"):
		return siteMachines
	case strings.HasPrefix(first, "# on cp-"):
		return regexp.MustCompile(`cp-\d`).FindAllString(first, -1)
	}
	return []string{workstation}
}
