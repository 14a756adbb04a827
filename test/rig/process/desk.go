package process

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// deskTime bounds each command at a desk.
const deskTime = 90 * time.Second

// SetUpNetwork is a script for a new network namespace. It starts the loopback interface, and moves the
// ephemeral ports above the default ports of slim-cp and SLIM, which a client could otherwise take.
const SetUpNetwork = `PATH=$PATH:/usr/sbin ip link set lo up
echo 55000 60999 > /proc/sys/net/ipv4/ip_local_port_range
`

// Desk is a new user's machine: a network namespace in which nothing listens, an empty working
// directory that is also the home, and an empty temporary directory. It needs unshare, nsenter and ip.
type Desk struct {
	Home, Temp string
	program    string
	namespace  *Process
}

// NewDesk makes a desk for a binary of slim-cp, which is not on the PATH. Scripts have it as $CP.
func NewDesk(tb testing.TB, program string) *Desk {
	tb.Helper()
	temp, err := os.MkdirTemp("", "desk") //nolint:usetesting // a test's own directory is too deep for sockets
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = os.RemoveAll(temp) })
	d := &Desk{Home: tb.TempDir(), Temp: temp, program: program, namespace: Start(tb, Spec{
		Name: "namespace", Path: "unshare",
		Args: []string{"--map-root-user", "--net", "sh", "-ec", SetUpNetwork + "echo up; exec cat"},
	})}
	d.namespace.WaitStdout(tb, "up", deskTime)
	return d
}

func (d *Desk) spec(script string) Spec {
	return Spec{Name: script, Path: "nsenter", Dir: d.Home, Args: []string{
		"--target", strconv.Itoa(d.namespace.Pid()), "--user", "--net", "--preserve-credentials",
		"env", "-i", "PATH=/usr/bin:/bin", "HOME=" + d.Home, "TMPDIR=" + d.Temp, "CP=" + d.program, "sh", "-ec", script,
	}}
}

// Try runs a shell script.
func (d *Desk) Try(tb testing.TB, script string) (exitCode int, stdout, stderr string) {
	tb.Helper()
	return Run(tb, d.spec(script), deskTime)
}

// Run is Try for a script that must succeed.
func (d *Desk) Run(tb testing.TB, script string) string {
	tb.Helper()
	code, stdout, stderr := d.Try(tb, script)
	if code != 0 {
		tb.Fatalf("%s: exit code %d\n%s%s", script, code, stdout, stderr)
	}
	return stdout
}

// Start starts a command that runs until somebody stops it.
func (d *Desk) Start(tb testing.TB, command string) *Process {
	tb.Helper()
	return Start(tb, d.spec("exec "+command))
}

// Dev starts "slim-cp dev", and returns once it has printed its commands: five, and a ping if groups are linked.
func (d *Desk) Dev(tb testing.TB, flags string) (dev *Process, commands []string) {
	tb.Helper()
	dev = d.Start(tb, `"$CP" dev `+flags)
	dev.WaitStdout(tb, "Ctrl-C stops", deskTime)
	_, tries, _ := strings.Cut(dev.Text(Stdout), "in another terminal")
	for line := range strings.Lines(tries) {
		if strings.HasPrefix(line, "  ") {
			commands = append(commands, strings.TrimSpace(line))
		}
	}
	if len(commands) != 5+strings.Count(tries, " ping ") {
		tb.Fatalf("it prints the commands %q", commands)
	}
	return dev, commands
}

// ReplicaPids returns the processes that "slim-cp dev" has printed.
func ReplicaPids(dev *Process) (pids []int) {
	for _, match := range regexp.MustCompile(`, process (\d+)`).FindAllStringSubmatch(dev.Text(Stdout), -1) {
		pid, _ := strconv.Atoi(match[1]) // it is digits
		pids = append(pids, pid)
	}
	return pids
}

// Running counts the processes that have not ended.
func Running(pids []int) (count int) {
	for _, pid := range pids {
		if stat, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat")); err == nil && !strings.Contains(string(stat), ") Z ") {
			count++
		}
	}
	return count
}

// TryDev does what a new user does with a binary: "slim-cp dev" in an empty directory, the
// printed commands as printed, a look at the console after each, and Ctrl-C.
func TryDev(tb testing.TB, program string) {
	tb.Helper()
	d := NewDesk(tb, program)
	dev, commands := d.Dev(tb, "")
	console := regexp.MustCompile(`http://\S+`).FindString(dev.Text(Stdout))
	for i, want := range []string{"8 node(s) registered\n", "10 of 10 answered", " works\n", " leads\n", "failure tolerance: 0\n", "Started cp-"} {
		if got := d.Run(tb, commands[i]); !strings.Contains(got, want) {
			tb.Errorf("%s: no %q in\n%s", commands[i], want, got)
		}
		d.Run(tb, "curl --fail --silent --show-error "+console)
	}
	pids := ReplicaPids(dev)
	if running := Running(pids); len(pids) != 3 || running != 2 {
		tb.Errorf("of the processes %v, %d run after the kill", pids, running)
	}
	if got := d.Run(tb, `"$CP" cluster status --wait; "$CP" status --wait`); !strings.Contains(got, "8 of 8 nodes connected, 8 with a sidecar, 6 of 6 links") {
		tb.Errorf("after the replica is back:\n%s", got)
	}
	dev.Signal(tb, syscall.SIGINT)
	if code := dev.Wait(tb, deskTime); code != 0 || Running(pids) > 0 {
		tb.Errorf("after Ctrl-C the exit code is %d, and %d replicas run", code, Running(pids))
	}
	if left := d.Run(tb, `find "$HOME" "$TMPDIR" -mindepth 1`); left != "" {
		tb.Errorf("Ctrl-C has left\n%s", left)
	}
}

// Unwrapped joins the lines into which slim-cp has broken a sentence.
func Unwrapped(text string) string { return strings.ReplaceAll(text, "\n    ", " ") }
