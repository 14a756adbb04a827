//go:build drills

package drills_test

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

const (
	// setupTime bounds each step before the fault.
	setupTime = time.Minute
	// leaderAge is when a leader no longer grants nodes the time to find it.
	leaderAge = 20 * time.Second
	// installedPython has the bindings that "make venv" installs.
	installedPython = "../interop/venv/bin/python"
)

// python runs the nodes and the applications.
var python = installedPython

func init() {
	flag.StringVar(&python, "drills.python", python, "absolute path of a Python with other slim-bindings, for nodes and applications")
}

// sharedAddress is the external endpoint of all nodes of a group behind one address.
var sharedAddress = netip.MustParseAddr("10.77.255.1")

// lab is one run of a drill. cp-1 leads, unless the replicas were restarted.
type lab struct {
	variant
	t        testing.TB
	folder   string
	ca       *authority.Authority
	net      *network
	replicas []*machine
	nodes    []*machine
	asked    *machine // the replica that operators ask
	traffic  traffic
	slice    *endpointSlice   // of the last group of pods, if any
	ready    time.Time        // the fault comes no earlier
	origin   process.Binaries // an earlier version that forms the cluster, if any
	// installedNodes are the nodes that keep the installed bindings in spite of -drills.python.
	installedNodes []string
}

// machine is a host with a replica or a node.
type machine struct {
	*host
	*process.Process
	name string
	// longGroup is empty if the first letter of the name is the group.
	longGroup string
	args      []string
	app       *process.Process
	// sidecar is nil unless the node has one.
	sidecar *machine
	// crowd is nil unless applications come and go on the node.
	crowd *crowd
	// disk is nil unless the machine's syncs can be delayed.
	disk *syncs.SlowDisk
}

func (m *machine) group() string { return cmp.Or(m.longGroup, m.name[:1]) }

func (m *machine) id() string { return m.group() + "/" + m.name }

// poll reports whether a condition came to hold in time.
func poll(within time.Duration, holds func() bool) bool {
	return must.Wait{Timeout: within, Interval: 200 * time.Millisecond}.Holds(holds)
}

func newLab(t testing.TB, v variant) *lab {
	folder, err := os.MkdirTemp("", "drill") //nolint:usetesting // The path of a socket must be short.
	must.Succeed(t, err)
	t.Cleanup(func() { must.Succeed(t, os.RemoveAll(folder)) })
	return &lab{variant: v, t: t, folder: folder, ca: authority.New(t), net: newNetwork(t), traffic: traffic{flows: map[string]*flow{}}}
}

// startLab returns when the fleet has converged and its applications were started.
func startLab(t testing.TB, v variant) *lab {
	l := newLab(t, v)
	l.startReplicas()
	for pair := range strings.FieldsSeq(l.links) {
		l.must("link", "add", pair[:1], pair[1:])
	}
	l.addNodes()
	l.startNodes(l.nodes...)
	l.await("a converged fleet", func() bool {
		out, err := l.ask(l.asked, "status", "--wait", "--strict=false")
		return err == nil && strings.Contains(out, fmt.Sprintf(" %d nodes connected", len(l.nodes)))
	})
	l.startApps()
	return l
}

func (l *lab) startReplicas() {
	for number := range 3 {
		site := number
		if l.farReplicas {
			site = farSite
		}
		r := &machine{host: l.net.add(site), name: fmt.Sprint("cp-", number+1)}
		r.args = []string{cmp.Or(l.origin, binaries).Path("slim-cp"), "serve", "-c", l.write(r.name+".yaml", l.replicaConfig(r))}
		if l.slowDisks {
			r.disk = &syncs.SlowDisk{}
		}
		l.replicas = append(l.replicas, r)
		l.start(r)
	}
	l.asked = l.replicas[2]
	command := []string{"cluster", "init"}
	for _, r := range l.replicas {
		l.await(r.name+" in the cluster", func() bool { _, err := l.ask(r, command...); return err == nil })
		command = []string{"cluster", "join", fmt.Sprintf("%s:%d", l.replicas[0].address, clusterPort)}
		l.ready = cmp.Or(l.ready, time.Now().Add(leaderAge))
	}
}

// addNodes gives each node its host and its files.
func (l *lab) addNodes() {
	var balancer *host
	if l.haproxy {
		balancer = l.net.add(2)
		l.spawn("haproxy", balancer.command("haproxy", "-db", "-n", "100", "-f", l.write("haproxy.cfg", l.haproxyConfig())))
	}
	for word := range strings.FieldsSeq(l.fleet) {
		name, replica, _ := strings.Cut(word, "@")
		n := &machine{host: l.net.add(int(name[0])), name: name}
		l.nodes = append(l.nodes, n)
		// The node has its own /etc/hosts, with the replica that it tries first on top.
		var hosts string
		for i := range l.replicas {
			r := l.replicas[(int(replica[0]-'1')+i)%len(l.replicas)]
			hosts += fmt.Sprintln(cmp.Or(balancer, r.host).address, "slim-cp.example.org")
		}
		n.args = []string{"unshare", "-m", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, l.write(name+".hosts", hosts)}
		l.addSidecar(n)
		n.args = append(n.args, l.pythonOf(n), "../interop/slim_node.py")
	}
	l.ca.IssueWith(l.t, "node", func(c *x509.Certificate) {
		c.IPAddresses = append(c.IPAddresses, sharedAddress.AsSlice())
		for _, n := range l.nodes {
			c.IPAddresses = append(c.IPAddresses, n.address.AsSlice())
		}
	})
	for _, n := range slices.Backward(l.group(l.shared)) {
		n.run(l.t, "ip", "addr", "add", sharedAddress.String(), "dev", "lo")
		l.net.lead(sharedAddress, n.host)
	}
	if l.transport == mutual {
		l.giveSecrets()
	}
	for _, group := range l.pods {
		l.startKubernetes(string(group))
	}
	for _, n := range l.nodes {
		n.args = append(n.args, l.write(n.name+".yaml", l.nodeConfig(n)))
	}
}

// pythonOf returns the Python that runs a node.
func (l *lab) pythonOf(n *machine) string {
	if slices.Contains(l.installedNodes, n.name) {
		return installedPython
	}
	return python
}

// startNodes is the only way in which a node starts. It returns when all serve. A node exits if its
// replica goes away at the wrong moment, so it is started again, as its supervisor would do.
func (l *lab) startNodes(nodes ...*machine) {
	l.await("nodes to start", func() bool {
		ready := true
		for _, n := range nodes {
			if n.Process == nil || n.Exited() {
				l.startSidecar(n)
				l.start(n)
			}
			ready = ready && strings.Contains(n.Text(process.Stdout), "ready pid")
		}
		return ready
	})
}

// startApps gives an application to each group that talks, serves or calls.
func (l *lab) startApps() {
	args := map[string][]string{} // the application's name and orders, by group
	for pair := range strings.FieldsSeq(l.talk) {
		for _, ends := range [][2]string{{pair[:1], pair[1:]}, {pair[1:], pair[:1]}} {
			if args[ends[0]] == nil {
				args[ends[0]] = []string{ends[0]}
			}
			args[ends[0]] = append(args[ends[0]], "talk:"+ends[1])
			l.traffic.flows[ends[0]+">"+ends[1]] = &flow{}
		}
	}
	for _, group := range l.service {
		args[string(group)], args["a"] = []string{"service"}, []string{"a", "call:service"}
		l.traffic.flows["a>service"] = &flow{}
	}
	for group, rest := range args {
		for i := range l.names {
			rest = append(rest, fmt.Sprint("serve:", i, group)) // Their routes are set before that of the application.
		}
		nodes := l.group(group)
		n := nodes[len(nodes)-1]
		if len(nodes) > 1 && (n == l.gateway(group)) != l.onGateway {
			n = nodes[len(nodes)-2]
		}
		n.app = l.startApp(n, rest...)
		l.traffic.apps = append(l.traffic.apps, &app{Process: n.app})
	}
}

// startApp runs an application beside a node, with a name and orders.
func (l *lab) startApp(n *machine, args ...string) *process.Process {
	return l.spawn("app-"+args[0]+"-on-"+n.name, n.command(append([]string{python, "app.py", fmt.Sprint("http://127.0.0.1:", localPort)}, args...)...))
}

func (l *lab) start(m *machine) { m.Process = l.spawnOn(m.disk, m.name, m.command(m.args...)) }

func (l *lab) spawn(name string, line []string) *process.Process { return l.spawnOn(nil, name, line) }

// spawnOn runs a program whose syncs a disk delays, unless the disk is nil.
func (l *lab) spawnOn(disk *syncs.SlowDisk, name string, line []string) *process.Process {
	spec := process.Spec{Name: name, Path: line[0], Args: line[1:], LogLines: 8, Env: []string{"NO_COLOR=1", "RESOLV_MULTI=on"}}
	if disk != nil {
		spec.Starter = disk.Start
	}
	p := process.Start(l.t, spec)
	l.t.Cleanup(func() { l.keep(fmt.Sprintf("%s.%d.log", name, p.Pid()), p.Text(process.Stdout)+p.Text(process.Stderr)) })
	l.t.Cleanup(func() {
		if line := stallLine.FindString(p.Text(process.Stderr)); line != "" {
			l.t.Errorf("no drill has a stall, and %s has seen one: %s", name, line)
		}
	})
	return p
}

// stallLine matches what a sidecar logs whenever it reports something that status shows as a stall.
var stallLine = regexp.MustCompile(`.*(a group does not take its messages|the messages of a group wait).*`)

// keep saves a text beyond the test, if -drills.logs asks for that or the test has failed.
func (l *lab) keep(name, text string) {
	if *logs != "" || l.t.Failed() {
		must.Succeed(l.t, os.MkdirAll(l.kept(), 0o755))
		must.Succeed(l.t, os.WriteFile(filepath.Join(l.kept(), name), []byte(text), 0o644))
	}
}

func (l *lab) kept() string { return filepath.Join(cmp.Or(*logs, l.folder+"-logs"), l.t.Name()) }

func (l *lab) socket(r *machine) string { return "unix://" + filepath.Join(l.folder, r.name+".sock") }

func (l *lab) adminSocket(r *machine) string { return filepath.Join(l.folder, r.name+"-admin.sock") }

// ask runs an operator's command against a replica.
func (l *lab) ask(r *machine, args ...string) (string, error) {
	if !slices.Contains(args, "--timeout") {
		args = append(args, "--timeout", "10s")
	}
	program := "slim-cp"
	if args[0] == "controller" {
		program = "slimctl"
	}
	out, err := exec.CommandContext(l.t.Context(), binaries.Path(program), append(args, "--server", l.socket(r))...).CombinedOutput()
	return string(out), err
}

func (l *lab) must(args ...string) string {
	out, err := l.ask(l.asked, args...)
	if err != nil {
		l.t.Fatalf("slim-cp %v: %v\n%s", args, err, out)
	}
	return out
}

// await waits for a step of the set-up.
func (l *lab) await(what string, holds func() bool) {
	if !poll(setupTime, holds) {
		l.t.Fatalf("waited %v for %s\n%s", setupTime, what, l.state())
	}
}

// state returns what an operator would look at first.
func (l *lab) state() string {
	status, _ := l.ask(l.asked, "status", "--timeout", "2s") // a failure is in the output
	links, _ := l.ask(l.asked, "link", "list", "--all", "--timeout", "2s")
	return status + links
}

// keepState saves the details of a failure, and what an operator would look at next.
func (l *lab) keepState(details []string) {
	commands := [][]string{{"status", "-v"}, {"link", "list", "--all", "-o", "wide"}, {"name", "list"}, {"events"}}
	for _, m := range running(l.nodes) {
		commands = append(commands, []string{"route", "list", "-n", m.id()})
	}
	text := strings.Join(details, "\n") + "\n"
	for _, command := range commands {
		out, _ := l.ask(l.asked, append(command, "--timeout", "1s")...) // A failure is in the output.
		text += fmt.Sprintf("\n$ slim-cp %s\n%s", strings.Join(command, " "), out)
	}
	l.keep("state.txt", text)
}

func (l *lab) group(name string) []*machine {
	return slices.DeleteFunc(slices.Clone(l.nodes), func(n *machine) bool { return n.group() != name })
}

func (l *lab) listLinks() []object {
	var list struct{ Links []object }
	l.await("the links", func() bool { // a busy machine may cause an election
		out, err := l.ask(l.asked, "link", "list", "-o", "json")
		return err == nil && json.Unmarshal([]byte(out), &list) == nil
	})
	return list.Links
}

// gateway returns the node that holds a group's link.
func (l *lab) gateway(group string) *machine {
	nodes := l.group(group)
	if len(nodes) == 1 {
		return nodes[0]
	}
	links := l.listLinks()
	for _, n := range nodes {
		for _, link := range links {
			if id := group + "/" + n.name; link["source_node_id"] == id || link["dest_node_id"] == id {
				return n
			}
		}
	}
	l.t.Fatalf("group %s has no link\n%s", group, l.state())
	return nil
}

// The following functions are the ways in which a machine fails.

func stop(l *lab, m *machine) { m.Signal(l.t, syscall.SIGTERM) }

func kill(l *lab, m *machine) {
	m.Kill(l.t)
	if m.app != nil {
		m.app.Kill(l.t)
	}
	if m.crowd != nil {
		m.crowd.Kill(l.t)
	}
}

func cutPower(l *lab, m *machine) {
	l.net.block(m.host, nil)
	l.killSidecar(m)
	kill(l, m)
}

// restartReplicas restarts one replica after the other, as an upgrade does.
func (l *lab) restartReplicas() {
	for _, r := range slices.Backward(l.replicas) {
		l.restartReplica(r)
	}
	l.ready = time.Now().Add(leaderAge)
}

func (l *lab) restartReplica(r *machine) {
	r.Terminate(l.t, process.ReplicaStop)
	l.start(r)
	r.WaitStdout(l.t, process.StartedLine, setupTime)
	l.await("a healthy cluster", func() bool { _, err := l.ask(r, "cluster", "status", "--wait"); return err == nil })
}
