//go:build e2e

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/test/process"
)

// quickStart is docs/quickstart.md, with free ports in the place of its own.
type quickStart struct {
	text   string
	ports  *strings.Replacer
	folder string   // where its commands are run
	export []string // its "export" lines so far
}

func readQuickStart(t *testing.T) *quickStart {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "docs", "quickstart.md"))
	if err != nil {
		t.Fatal(err)
	}
	var pairs []string
	for machine := 1; machine <= 3; machine++ {
		for port := 51; port <= 54; port++ {
			pairs = append(pairs, fmt.Sprintf("127.0.0.1:1%d0%d", machine, port), process.Loopback(process.FreePort(t)))
		}
	}
	q := &quickStart{text: string(text), ports: strings.NewReplacer(pairs...), folder: t.TempDir()}
	if err := os.Symlink(filepath.Dir(binaries.Path("slim-cp")), filepath.Join(q.folder, "bin")); err != nil {
		t.Fatal(err)
	}
	return q
}

// lines are the commands that begin with these words, as they are printed.
func (q *quickStart) lines(t *testing.T, start string) (found []string) {
	t.Helper()
	for line := range strings.Lines(q.text) {
		if command, ok := strings.CutPrefix(line, "    "); ok && strings.HasPrefix(command, start) {
			found = append(found, strings.TrimSpace(command))
		}
	}
	if len(found) == 0 {
		t.Fatalf("the quick start has no command %q", start)
	}
	return found
}

// run runs a command to its end, which must be a success.
func (q *quickStart) run(t *testing.T, command string) string {
	t.Helper()
	script := strings.Join(append(q.export, q.ports.Replace(command)), "\n")
	code, stdout, stderr := process.Run(t, process.Spec{Name: command, Path: "/bin/bash", Args: []string{"-euc", script}, Dir: q.folder}, 2*clusterTime)
	if code != 0 {
		t.Fatalf("%s: exit code %d\n%s%s", command, code, stdout, stderr)
	}
	return stdout
}

// start starts a command that runs until somebody stops it.
func (q *quickStart) start(t *testing.T, command string) *process.Process {
	t.Helper()
	words := strings.Fields(q.ports.Replace(command))
	return process.Start(t, process.Spec{Name: command, Path: filepath.Join(q.folder, words[0]), Args: words[1:], Dir: q.folder})
}

// The quick start works as it is written, from the first file to the loss of the
// replica that has all nodes.
func TestQuickStart(t *testing.T) {
	q := readQuickStart(t)
	file := regexp.MustCompile("(?ms)^```yaml\n(.*?)^```$").FindStringSubmatch(q.text)
	if file == nil {
		t.Fatal("the quick start has no configuration")
	}
	first := filepath.Join(q.folder, "cp-1.yaml")
	if err := os.WriteFile(first, []byte(file[1]), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range q.lines(t, "sed ") {
		q.run(t, command)
	}
	for name := 1; name <= 3; name++ {
		path := filepath.Join(q.folder, fmt.Sprintf("cp-%d.yaml", name))
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(q.ports.Replace(string(text))), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var replicas []*process.Process
	for _, command := range q.lines(t, "bin/slim-cp serve") {
		replicas = append(replicas, q.start(t, command))
	}
	for _, replica := range replicas {
		replica.WaitStdout(t, "waiting: not a member of a cluster", commandTime)
	}
	for _, command := range q.lines(t, "bin/slim-cp cluster") {
		q.run(t, command)
	}
	q.start(t, q.lines(t, "bin/slim-node fleet")[0]).WaitStdout(t, "fleet started", commandTime)
	q.export = q.lines(t, "export ")
	for i, line := range q.export {
		q.export[i] = q.ports.Replace(line)
	}
	commands := append(q.lines(t, "bin/slim-cp status"), q.lines(t, "bin/slim-cp node")...)
	commands = append(append(commands, q.lines(t, "bin/slim-cp link")...), q.lines(t, "bin/slim-node ctl")...)
	for _, command := range commands {
		q.run(t, command)
	}

	replicas[0].Signal(t, syscall.SIGINT)
	if code := replicas[0].Wait(t, commandTime); code != 0 {
		t.Errorf("the first replica stopped with exit code %d", code)
	}
	if status := q.run(t, "bin/slim-cp cluster status"); strings.Contains(status, "leader: cp-1") {
		t.Errorf("the replica that was stopped leads:\n%s", status)
	}
	q.run(t, q.lines(t, "bin/slim-node ctl")[0])
}
