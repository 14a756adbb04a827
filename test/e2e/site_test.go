//go:build e2e

package e2e_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/page"
	"github.com/slim-cp/slim-cp/test/process"
)

// site is the installation of docs/deploy.md. Folders and ports stand in for its machines,
// and the test for systemd.
type site struct {
	t           *testing.T
	folder      string            // the working directory, the same on all machines
	addresses   map[string]string // by the HOST:PORT of the pages
	environment string            // of the operator
	replicas    map[string]*process.Replica
	watchers    []*process.Process // commands that run until Ctrl-C
}

// workstation is the machine of the operator.
const workstation = ""

var (
	siteMachines = []string{"cp-1", "cp-2", "cp-3"}
	siteAddress  = regexp.MustCompile(`(cp-\d\.example\.org|0\.0\.0\.0|127\.0\.0\.1):500\d\d`)
	sitePath     = regexp.MustCompile(`/(etc|var/lib|usr/local/bin)/slim-cp`)
	systemctl    = regexp.MustCompile(`(?m)^systemctl (\w+) slim-cp$`)
)

// newSite forms a cluster of three, and installs cp-4 without starting it.
func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{t: t, folder: t.TempDir(), addresses: map[string]string{}, replicas: map[string]*process.Replica{}}
	g := readGuide(t)
	s.environment = g.block(t, "# operator.sh")
	certificates := strings.Replace(g.machines.Replace(g.block(t, "# certificates.sh")), "cp-3", "cp-3 cp-4", 1)
	s.shell(workstation, "cat > certificates.sh <<'END'\n"+certificates+"END\nbash certificates.sh\nopenssl rand -base64 32 > key-1")

	settings := strings.Replace(g.block(t, "# /etc/slim-cp/slim-cp.yaml on cp-1"), "\ncluster:", `
sessions: {shutdown_delay: 0s}
encryption: {keys: ["${file:/etc/slim-cp/key-1}"]}
cluster:
  autopilot: {stabilization_time: 300ms}
  snapshots: {interval: 1s}`, 1)
	for _, name := range append([]string{"cp-4"}, siteMachines...) {
		s.shell(name, fmt.Sprintf(`mkdir -p /etc/slim-cp /var/lib/slim-cp "$(dirname /usr/local/bin/slim-cp)"
			ln -s %q /usr/local/bin/slim-cp
			cp %s{,-cluster}.{pem,key} ca.pem operator-ca.pem cluster-ca.pem key-1 /etc/slim-cp`, binaries.Path("slim-cp"), name))
		s.shell(name, "cat > /etc/slim-cp/slim-cp.yaml <<'END'\n"+strings.ReplaceAll(settings, "cp-1", name)+"END")
	}
	for _, name := range siteMachines {
		s.service(name, "start")
	}
	s.shell(workstation, g.block(t, "# form.sh"))
	s.shell(workstation, g.block(t, "# topology.sh"))
	return s
}

// localize replaces the addresses and paths in a text for a machine.
func (s *site) localize(machine, text string) string {
	text = siteAddress.ReplaceAllStringFunc(text, func(address string) string {
		if host, port, _ := strings.Cut(address, ":"); !strings.HasPrefix(host, "cp-") {
			address = machine + ".example.org:" + port
		}
		if s.addresses[address] == "" {
			s.addresses[address] = process.Loopback(process.FreePort(s.t))
		}
		return s.addresses[address]
	})
	return sitePath.ReplaceAllString(text, filepath.Join(s.folder, machine)+"$0")
}

func (s *site) spec(machine, script string) process.Spec {
	prelude := s.environment + "hostname() { echo " + machine + "; }\n"
	return process.Spec{
		Name: script, Path: "bash", Args: []string{"-euo", "pipefail", "-c", s.localize(machine, prelude+script)}, Dir: s.folder,
		Env: []string{"PATH=" + string(binaries) + string(os.PathListSeparator) + os.Getenv("PATH")},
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
	case "start":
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
		s.replicas[machine].Signal(s.t, syscall.SIGHUP)
	default:
		s.t.Fatalf("unknown command: systemctl %s", verb)
	}
}

// follow runs the bash blocks of a page. before has what happens before a section, by its
// heading.
func (s *site) follow(name string, before map[string]func()) {
	s.t.Helper()
	for _, block := range page.Blocks(s.t, name) {
		if happen := before[block.Heading]; happen != nil {
			happen()
			delete(before, block.Heading)
		}
		if block.Language != "bash" {
			continue
		}
		if strings.HasSuffix(block.Text, "# until Ctrl-C\n") {
			s.watchers = append(s.watchers, process.Start(s.t, s.spec(workstation, "exec "+block.Text)))
			continue
		}
		for _, machine := range machinesOf(block.Text) {
			verbs := systemctl.FindAllStringSubmatch(block.Text, -1)
			for i, script := range systemctl.Split(block.Text, -1) {
				s.shell(machine, script)
				if i < len(verbs) {
					s.service(machine, verbs[i][1])
				}
			}
		}
	}
	for heading := range before {
		s.t.Fatalf("%s has no commands under %q", name, heading)
	}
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
