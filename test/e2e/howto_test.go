//go:build e2e

package e2e_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// The how-to guides work as printed, one after the other on one cluster with a fleet.
func TestHowTos(t *testing.T) {
	t.Parallel() // it mostly waits for restarts
	s := installSite(t)
	s.open = true
	s.write(filepath.Join(s.folder, "fleet.yaml"), `topology: {links: [{group: "*", neighbors: ["*"]}]}`)
	s.start()
	f := s.startFleet()
	s.section("deploy.md", "Check")
	s.follow("troubleshooting.md", nil)
	s.section("variations.md", "Use slimctl")
	s.follow("monitor.md", map[string]func(){"Debug": s.handOutFiles})

	// test/upgrade has two versions; here only the steps count. test/drills has the hubs and sidecars.
	links := s.linkIDs()
	for _, heading := range []string{"Prepare", "Restart each replica", "Roll back", "Finalize"} {
		s.section("upgrade.md", heading)
	}
	for _, watcher := range s.watchers { // of monitor.md; the restarts gave them something to show
		watcher.WaitFor(t, "a line about the node", commandTime, func(line process.Line) bool {
			return line.Stream == process.Stdout && strings.Contains(line.Text, "group-1/node-1")
		})
		watcher.Signal(t, syscall.SIGINT)
		watcher.Wait(t, commandTime)
	}
	eventually(t, "a scheduled snapshot", func() bool { return s.shell("cp-1", "find /var/lib/slim-cp -name '*.snapshot'") != "" })
	s.follow("backup.md", map[string]func(){
		"Restore into a running cluster": func() { s.wantServed(f, links) },
		"Rebuild a lost cluster": func() {
			s.wantServed(f, links)
			s.kill(siteMachines...)
			for _, name := range siteMachines {
				s.shell(name, "rm -r /var/lib/slim-cp")
				s.service(name, "start")
			}
		},
		"Confirm the loss": func() {
			s.wantServed(f, links)
			s.kill("cp-2", "cp-3")
			eventually(t, "the quorum is lost", func() bool {
				return strings.Contains(s.shell(workstation, "slim-cp cluster status"), "quorum lost")
			})
		},
	}, "Upload with systemd", "Upload in Kubernetes", "Find a snapshot in the bucket",
		"Rebuild from the bucket and the key") // test/deploy has an S3 server for these.
	s.wantServed(f, links)

	s.kill("cp-3")
	s.follow("replace.md", nil)
	s.wantServed(f, links)
	if status := s.shell(workstation, "slim-cp cluster status -o wide"); strings.Contains(status, "cp-3") ||
		!containsAll(status, []string{"cp-4", s.localize(workstation, "cp-2.example.net:50053")}) {
		t.Errorf("cp-3 was not replaced, or cp-2 has not moved:\n%s", status)
	}
}

// This guide needs group secrets, which the simulated fleet cannot present.
func TestHowToRotate(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.shell(workstation, "slim-cp group add paris "+strings.Repeat("x", 32)+"; mkdir old; cp operators/admin/operator.* old")
	keys := func() []string {
		return regexp.MustCompile(`secrets with key "\w+"`).FindAllString(s.shell(workstation, "rm -f keys; slim-cp snapshot save keys"), -1)
	}
	before := keys()
	s.follow("rotate.md", map[string]func(){
		"Replace the CAs": s.handOutFiles,
		"1. Generate the files again": func() {
			s.shell(workstation, `mv old "$MACHINES/first-operator"; cp operators/admin/operator.* "$MACHINES"`)
			s.folder = s.root
			s.shell(workstation, "rm -r slim-cluster")
		},
		"3. Give the replicas the new files": func() {
			s.folder = filepath.Join(s.root, "slim-cluster")
			s.handOutFiles()
		},
	}, "A new key on machines", "A new key in pods") // These need a storage, so "make backup-test" runs them.
	if after := keys(); len(after) != 1 || slices.Equal(after, before) {
		t.Errorf("before the rotation: %q, after it: %q", before, after)
	}
	for _, stem := range []string{"../first-operator/operator", "../operator"} {
		s.want("! slim-cp node list --tls.cert_file "+stem+".pem --tls.key_file "+stem+".key", "UNAVAILABLE")
	}
	// The new directory has kept the key that encrypts the secrets.
	s.want("slim-cp snapshot restore --dry-run keys", "Would replace")
}

// handOutFiles takes the step to which a guide sends its reader after "config generate".
func (s *site) handOutFiles() { s.section("change.md", "Hand out new files") }

// startFleet starts nodes that never give up, because the test kills replicas in a row.
func (s *site) startFleet() *fleet {
	s.t.Helper()
	f := &fleet{socket: filepath.Join(s.folder, "fleet.sock")}
	f.Process = process.Start(s.t, s.spec(workstation, "exec slim-node fleet --groups 2 --reconnect forever --control fleet.sock "+
		"--tls-ca ca.pem --server cp-1.example.org:50052,cp-2.example.org:50052,cp-3.example.org:50052"))
	f.WaitStdout(s.t, "fleet started", commandTime)
	f.wantDelivery(s.t)
	return f
}

func (s *site) kill(machines ...string) {
	s.t.Helper()
	for _, name := range machines {
		s.replicas[name].Kill(s.t)
	}
}

func (s *site) linkIDs() []string {
	s.t.Helper()
	return regexp.MustCompile(`[0-9a-f-]{36}`).FindAllString(s.shell(workstation, "slim-cp status --wait > /dev/null; slim-cp link list -o json"), -1)
}

// wantServed checks that the cluster is whole, and that messages arrive over these links.
func (s *site) wantServed(f *fleet, links []string) {
	s.t.Helper()
	if status := s.shell(workstation, "slim-cp cluster status --wait"); !strings.Contains(status, "failure tolerance: 1") {
		s.t.Errorf("the cluster is not whole:\n%s", status)
	}
	f.wantDelivery(s.t)
	if now := s.linkIDs(); len(now) == 0 || !slices.Equal(now, links) {
		s.t.Errorf("the links are %q, want %q", now, links)
	}
}
