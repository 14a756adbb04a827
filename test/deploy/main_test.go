//go:build deploy

package deploy_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	// root is the project's root, seen from this directory.
	root = "../.."
	// commandTime bounds a command, which may be a build with a cold cache.
	commandTime = 20 * time.Minute
	// waitTime bounds the wait for a condition.
	waitTime = 2 * time.Minute

	fullMesh = `topology: {links: [{group: "*", neighbors: ["*"]}]}`
)

// binaries is set once, before any test runs.
var binaries process.Binaries

func TestMain(m *testing.M) {
	// With process.Build, "make install" would link everything a second time.
	_, built := try("make", "all")
	folder, err := filepath.Abs(root + "/bin")
	if err := errors.Join(built, err); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	binaries = process.Binaries(folder)
	os.Exit(m.Run())
}

// try runs a command in the project's root, and returns its standard output.
func try(command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTime) // cleanups call it, too
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.Stderr = root, &stderr
	stdout, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(command, " "), err, stdout, &stderr)
	}
	return string(stdout), err
}

// run is try for a command that must succeed.
func run(t *testing.T, command ...string) string {
	t.Helper()
	stdout, err := try(command...)
	must.Succeed(t, err)
	return stdout
}

// start runs a command until the test ends.
func start(t *testing.T, command ...string) *process.Process {
	t.Helper()
	return process.Start(t, process.Spec{Name: filepath.Base(command[0]), Path: command[0], Args: command[1:]})
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must.Succeed(t, err)
	return string(text)
}

func write(t *testing.T, folder, name, text string) string {
	t.Helper()
	file := filepath.Join(folder, name)
	must.Succeed(t, os.WriteFile(file, []byte(text), 0o644))
	return file
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}

var eventually = must.Wait{Timeout: waitTime, Interval: 200 * time.Millisecond}.UntilNoError

// waitOutput repeats a command until it succeeds and prints the text.
func waitOutput(t *testing.T, text string, command ...string) {
	t.Helper()
	eventually(t, func() error {
		stdout, err := try(command...)
		if err == nil && !strings.Contains(stdout, text) {
			return fmt.Errorf("%v printed no %q:\n%s", command, text, stdout)
		}
		return err
	})
}

// commands returns the names of the main packages in cmd, as the Go tool sees them.
func commands(t *testing.T) (names []string) {
	t.Helper()
	for path := range strings.FieldsSeq(run(t, "go", "list", "-f", `{{if eq .Name "main"}}{{.Dir}}{{end}}`, "./cmd/...")) {
		if filepath.Base(filepath.Dir(path)) == "cmd" {
			names = append(names, filepath.Base(path))
		}
	}
	if !slices.Contains(names, "slim-cp") {
		t.Fatalf("commands: %v", names)
	}
	return names
}

// fleetSize is the number of nodes in a fleet, one in each group.
const fleetSize = 6

// fleet is a process of simulated nodes. They give up where real nodes do.
type fleet struct {
	*process.Process
	socket string
}

// startFleet returns when messages arrive. A wrapper is a command that runs the fleet.
func startFleet(t *testing.T, servers, ca string, wrapper ...string) fleet {
	t.Helper()
	f := fleet{socket: filepath.Join(t.TempDir(), "s")}
	f.Process = start(t, append(wrapper, binaries.Path("slim-node"), "fleet",
		"--server", servers, "--tls-ca", ca, "--control", f.socket, "--groups", strconv.Itoa(fleetSize))...)
	f.WaitStdout(t, "fleet started", waitTime)
	f.wantDelivery(t)
	return f
}

// wantDelivery waits until every node reaches every name. It fails if a node has given up.
func (f fleet) wantDelivery(t *testing.T) {
	t.Helper()
	run(t, binaries.Path("slim-node"), "ctl", "--control", f.socket, "matrix", "--wait", waitTime.String())
}
