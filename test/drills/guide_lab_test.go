//go:build drills

package drills_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// installation gives a computer its disk, with the users that the package adds.
// It also moves the ports of clients out of the way of the guides' ports.
const installation = `mkdir -p "$0"/{etc/ssl,lib,run,home} && cd "$0"
touch etc/hosts session
echo 'hosts: files' > etc/nsswitch.conf
printf '%s::/:/bin/sh\n' root:x:0:0 slim-cp:x:901:901 slim-cp-sidecar:x:902:902 > etc/passwd
printf '%s:\n' root:x:0 slim-cp:x:901 slim-cp-sidecar:x:902 > etc/group
for path in alternatives ld.so.cache ssl/certs; do
  if [ -e /etc/$path ]; then cp -a /etc/$path etc/$path; fi
done
echo 55000 60999 > /proc/sys/net/ipv4/ip_local_port_range
`

// login enters a computer whose disk is $0.
const login = `mount --bind "$0/etc" /etc
mount --bind "$0/../hosts" /etc/hosts
mount --bind "$0/lib" /var/lib
mount --bind "$0/run" /run
hostname node-1
export HOME="$0/home"
cd
`

// session carries the variables, functions and directory of a shell from one block to the next.
// Its functions stand for the programs that a lab lacks.
const session = `set -a
source "$0/session"
cd "$PWD"
trap '{ export -p; declare -f; } > "$0/session"' EXIT
sudo() { "$@"; }
ssh() { "${@:2:$#-2}" "$0/../${1#root@}${!#}"; }
scp() { local to=${!#}; to=${to#root@}; cp "${@:1:$#-1}" "$0/../${to/:/}"; }
systemd-sysusers() { :; }
systemctl() { echo "+ systemctl $*"; }
`

var (
	systemctlCall = regexp.MustCompile(`(?m)^\+ systemctl (enable --now|\S+) (.*)$`)
	execStart     = regexp.MustCompile(`(?m)^ExecStart=\S*/(.*)$`)
	execStop      = regexp.MustCompile(`(?m)^ExecStop=-?\S*/(.*)$`)
	runtimeDir    = regexp.MustCompile(`(?m)^RuntimeDirectory=(.*)$`)
	unitUmask     = regexp.MustCompile(`(?m)^UMask=(.*)$`)
)

// guideLab runs the blocks of the guides as they are written, with their hosts, ports and paths.
type guideLab struct {
	t       testing.TB
	lab     *lab
	desk    *computer // This is the operator's workstation.
	cluster []*computer
	// programs are all that were started, also those that have ended.
	programs []*process.Process
	// typed has the lines of the guides that were run since the last count.
	typed []string
	// clock is nil unless that of nodes and applications can be set ahead.
	clock *clock
}

// computer is a host with an /etc, a /var/lib, a /run and a home of its own.
type computer struct {
	*host
	name, disk string
	binaries   process.Binaries
	units      map[string]*process.Process
	// nodeEnv has further variables for the node.
	nodeEnv []string
}

func newGuideLab(t testing.TB) *guideLab {
	g := &guideLab{t: t, lab: newLab(t, variant{})}
	g.lab.installNode()
	g.lab.write("hosts", "127.0.0.1 localhost\n")
	g.desk = g.addComputer("desk", 0)
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		g.cluster = append(g.cluster, g.addComputer(name, 0))
	}
	return g
}

func (g *guideLab) addComputer(name string, site int) *computer {
	c := &computer{
		host: g.lab.net.add(site), name: name, disk: filepath.Join(g.lab.folder, name+".example.org"),
		binaries: binaries, units: map[string]*process.Process{},
	}
	c.run(g.t, "bash", "-ec", installation, c.disk)
	g.shell(c, fmt.Sprintf("echo %s %s.example.org >> /etc/hosts", c.address, name))
	return c
}

func (c *computer) path(name string) string { return filepath.Join(c.disk, name) }

// script returns a command line that runs a script on the computer.
func (c *computer) script(text string) []string {
	path := fmt.Sprintf("PATH=%s:%s:%s", c.binaries, filepath.Dir(c.disk), os.Getenv("PATH"))
	return c.command("env", path, "unshare", "--mount", "--uts", "bash", "-ec", login+text, c.disk)
}

func (g *guideLab) try(c *computer, text string) (string, error) {
	line := c.script(session + text)
	out, err := exec.CommandContext(g.t.Context(), line[0], line[1:]...).CombinedOutput()
	return string(out), err
}

// shell runs a script that must succeed, and then does what it has asked of systemd.
func (g *guideLab) shell(c *computer, text string) string {
	g.t.Helper()
	out, err := g.try(c, text)
	if err != nil {
		g.t.Fatalf("on %s: %s: %v\n%s\n%s", c.name, text, err, out, g.status())
	}
	for _, call := range systemctlCall.FindAllStringSubmatch(out, -1) {
		for unit := range strings.FieldsSeq(call[2]) {
			switch call[1] {
			case "enable --now":
				g.startUnit(c, unit)
			case "restart":
				g.stopUnit(c, unit)
				g.startUnit(c, unit)
			case "reload":
				c.units[unit].Signal(g.t, syscall.SIGHUP)
			default:
				g.t.Fatalf("the lab has no \"systemctl %s\"", call[1])
			}
		}
	}
	return out
}

// enter is shell for a block of a guide, whose commands count.
func (g *guideLab) enter(c *computer, block string) string {
	g.t.Helper()
	g.typed = append(g.typed, strings.Split(strings.TrimSpace(block), "\n")...)
	// The guide says to add further replicas to its loops.
	var names []string
	for _, replica := range g.cluster {
		names = append(names, replica.name)
	}
	return g.shell(c, strings.ReplaceAll(block, "in cp-1 cp-2 cp-3;", "in "+strings.Join(names, " ")+";"))
}

// follow runs sections of a guide at the desk, or on the replicas where a block says so.
func (g *guideLab) follow(name string, headings ...string) (printed string) {
	g.t.Helper()
	for _, heading := range headings {
		for _, block := range page.Section(g.t, name, heading) {
			if block.Language != "bash" {
				continue
			}
			for _, c := range g.computersOf(block.Text) {
				printed += g.enter(c, block.Text)
			}
		}
	}
	return printed
}

// computersOf says where a block runs, by its first line.
func (g *guideLab) computersOf(block string) []*computer {
	first, _, _ := strings.Cut(block, "\n")
	switch {
	case first == "# on each replica":
		return g.cluster
	case strings.HasPrefix(first, "# on cp-"):
		return slices.DeleteFunc(slices.Clone(g.cluster), func(c *computer) bool { return !strings.Contains(first, c.name) })
	}
	return []*computer{g.desk}
}

// replaceComputer ends a computer for good, and gives its name to an empty one with another address.
func (g *guideLab) replaceComputer(old *computer) *computer {
	for _, unit := range old.units {
		unit.Kill(g.t)
	}
	must.Succeed(g.t, os.RemoveAll(old.disk))
	// The file is mounted in running programs, so it is changed in place.
	g.shell(g.desk, fmt.Sprintf(`others=$(grep -v ' %s.example.org$' /etc/hosts); echo "$others" > /etc/hosts`, old.name))
	return g.addComputer(old.name, 0)
}

// startUnit runs the command of a packaged unit as root. The tests of test/deploy have the real systemd.
func (g *guideLab) startUnit(c *computer, unit string) {
	file := g.unitFile(unit)
	socket := filepath.Join(g.lab.folder, fmt.Sprint("notify-", len(g.programs)))
	notices, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket})
	must.Succeed(g.t, err)
	defer notices.Close()
	script := fmt.Sprintf("export STATE_DIRECTORY=/var/lib/%s\nmkdir -p -m 700 $STATE_DIRECTORY\n", unit)
	if dir := runtimeDir.FindStringSubmatch(file); dir != nil {
		script += fmt.Sprintf("mkdir -p -m 755 /run/%s\n", dir[1])
	}
	if mask := unitUmask.FindStringSubmatch(file); mask != nil {
		script += fmt.Sprintf("umask %s\n", mask[1])
	}
	awaited := unit == "slim-cp-sidecar" // The node needs its files.
	if awaited {
		script += fmt.Sprintf("export NOTIFY_SOCKET=%q\n", socket)
	}
	script += "exec "
	if unit == "slim-cp-node" {
		script += strings.Join(slices.Concat(g.clock.env(), c.nodeEnv), " ") + " "
	}
	c.units[unit] = g.lab.spawn(c.name+"-"+unit, c.script(script+execStart.FindStringSubmatch(file)[1]))
	g.programs = append(g.programs, c.units[unit])
	if awaited {
		must.Succeed(g.t, notices.SetDeadline(time.Now().Add(setupTime)))
		_, err = notices.Read(make([]byte, 1024))
		must.Succeed(g.t, err)
	}
}

func (g *guideLab) stopUnit(c *computer, unit string) {
	for _, command := range execStop.FindAllStringSubmatch(g.unitFile(unit), -1) {
		g.shell(c, command[1])
	}
	c.units[unit].Terminate(g.t, setupTime)
}

// shutDown stops the units of a computer as systemd does, and takes the computer off the network.
// Its result boots the computer again.
func (g *guideLab) shutDown(c *computer) (boot func()) {
	units := where([]string{"slim-cp", "slim-cp-sidecar", "slim-cp-node"}, func(unit string) bool { return c.units[unit] != nil })
	for _, unit := range slices.Backward(units) {
		g.stopUnit(c, unit)
	}
	reconnect := g.lab.net.block(c.host, nil)
	return func() {
		reconnect()
		for _, unit := range units {
			g.startUnit(c, unit)
		}
	}
}

func (g *guideLab) unitFile(unit string) string {
	return g.read("../../deploy/systemd/" + unit + ".service")
}

func (g *guideLab) read(path string) string {
	content, err := os.ReadFile(path)
	must.Succeed(g.t, err)
	return string(content)
}

func (g *guideLab) status() string {
	out, _ := g.try(g.desk, "slim-cp status --timeout 5s") // A failure is in the output.
	return out
}

func (g *guideLab) await(what string, holds func() bool) {
	g.t.Helper()
	if !poll(setupTime, holds) {
		g.t.Fatalf("waited %v for %s\n%s", setupTime, what, g.status())
	}
}
