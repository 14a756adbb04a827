//go:build kube

package kube_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	// root is the project's root, seen from this directory.
	root = "../.."
	// folderVariable names the lab's folder. It is set only inside the lab.
	folderVariable = "SLIM_CP_KUBE_LAB"
	// waitTime bounds a command, and the wait for a condition.
	waitTime = 6 * time.Minute
)

// TestMain runs the tests a second time, in namespaces and control groups of their own. So the lab has
// no route out, and all its processes, mounts and firewall rules end with the tests.
func TestMain(m *testing.M) {
	if os.Getenv(folderVariable) != "" {
		os.Exit(m.Run())
	}
	if err := isolate(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func isolate() (err error) {
	if _, err := os.Stat("/sys/fs/cgroup/memory"); err != nil || os.Geteuid() != 0 {
		return errors.New("these tests need root and cgroup v1")
	}
	if _, err := process.Build(); err != nil {
		return err
	}
	folder, err := os.MkdirTemp("", "kube-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()

	// An interrupt must not skip the removal of the control groups.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// The outer shell enters the groups. The inner one is process 1, which must collect orphans.
	script := ""
	for name, path := range hierarchies() {
		group := filepath.Join("/sys/fs/cgroup", strings.TrimPrefix(name, "name="), path, filepath.Base(folder))
		if err := makeGroup(group); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, removeGroup(group)) }()
		script += "echo $$ >" + strconv.Quote(group+"/cgroup.procs") + "\n"
	}
	script += `exec unshare --net --mount --uts --ipc --cgroup --pid --kill-child --mount-proc bash -c '"$@"; exit' - "$@"`
	tests := exec.CommandContext(ctx, "bash", append([]string{"-ec", script, "-"}, os.Args...)...)
	tests.Env = append(slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(variable), "=")
		return strings.HasSuffix(name, "_PROXY") || strings.HasPrefix(name, "SLIM_CP_") || strings.HasPrefix(name, "HELM_")
	}), folderVariable+"="+folder)
	tests.Stdout, tests.Stderr = os.Stdout, os.Stderr
	tests.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return tests.Run()
}

// hierarchies returns this process's control group in each hierarchy of version 1, by its controllers.
func hierarchies() map[string]string {
	text, _ := os.ReadFile("/proc/self/cgroup") // Without it the kubelet fails, and says why.
	groups := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.SplitN(strings.TrimSpace(line), ":", 3); fields[1] != "" {
			groups[fields[1]] = fields[2]
		}
	}
	return groups
}

func makeGroup(group string) error {
	err := os.Mkdir(group, 0o755)
	// A cpuset takes no process until it has processors and memory.
	for _, name := range []string{"cpuset.cpus", "cpuset.mems"} {
		if inherited, missing := os.ReadFile(filepath.Join(group, "..", name)); missing == nil {
			err = errors.Join(err, os.WriteFile(filepath.Join(group, name), inherited, 0))
		}
	}
	// The kernel weighs a group like one process. The lab has about twenty, which a busy machine would
	// stall for so long that nodes give up their links.
	if _, missing := os.Stat(group + "/cpu.shares"); missing == nil {
		err = errors.Join(err, os.WriteFile(group+"/cpu.shares", []byte(strconv.Itoa(20*1024)), 0))
	}
	return err
}

// removeGroup waits until the kernel has ended the processes in a group and in those below it.
func removeGroup(group string) error {
	return poll(func() error {
		var groups []string
		err := filepath.WalkDir(group, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				groups = append(groups, path)
			}
			return err
		})
		for _, path := range slices.Backward(groups) {
			err = errors.Join(err, os.Remove(path))
		}
		return err
	})
}

var poll = must.Wait{Timeout: waitTime, Interval: time.Second}.Poll

func eventually(t *testing.T, condition func() error) {
	t.Helper()
	must.Succeed(t, poll(condition))
}

// try runs a command in the project's root, and returns its standard output.
func try(command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), waitTime)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = root, &stderr, time.Second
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
	return process.Start(t, process.Spec{Name: filepath.Base(command[0]), Path: command[0], Args: command[1:], LogLines: 8})
}

// inProject returns the absolute path of a file of the project.
func inProject(t *testing.T, path string) string {
	t.Helper()
	absolute, err := filepath.Abs(filepath.Join(root, path))
	must.Succeed(t, err)
	return absolute
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must.Succeed(t, err)
	return string(text)
}

func write(t *testing.T, folder, name, text string) string {
	t.Helper()
	file := filepath.Join(folder, name)
	must.Succeed(t, os.MkdirAll(filepath.Dir(file), 0o755))
	must.Succeed(t, os.WriteFile(file, []byte(text), 0o644))
	return file
}

func wantText(t *testing.T, text any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(text), part) {
			t.Fatalf("no %q in:\n%v", part, text)
		}
	}
}
