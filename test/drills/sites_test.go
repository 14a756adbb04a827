//go:build drills

package drills_test

import (
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// evictionTime is how soon an evicted site has no route.
const evictionTime = 5 * time.Second

// Real nodes join and leave in the other ways of docs/join.md, by the commands that these print:
// commands manage the links, the hub has a certificate, and one site has no sidecar.
func TestSites(t *testing.T) {
	prepare(t)
	l := startSiteLab(t, withSecrets)
	guide := sitesGuide(t)
	verify := guide["Add a site"][2]

	l.ca.IssueWith(t, "hub", func(c *x509.Certificate) { c.DNSNames = []string{"hub.example.org"} })
	ofHub := fmt.Sprintf("--cert-file %s --key-file %s", l.ca.Path("hub.pem"), l.ca.Path("hub.key"))
	hub := l.addSite("hub", guide["Add the hubs"], ofHub)
	berlin := l.addSite("berlin", guide["Add a site"], "")
	t.Log(l.shell(nil, verify))
	paris := l.addSite("paris", guide["Add a site"], "--no-sidecar --link-ca-file ca.pem")

	for s, peer := range map[*site]string{hub: "berlin", berlin: "hub", paris: "hub"} {
		l.spawn("app-"+s.name, s.command(python, "app.py", fmt.Sprint("http://127.0.0.1:", localPort), s.name, "talk:"+peer))
	}
	l.await("the routes of the applications", func() bool {
		_, err := l.ask(l.asked, "status", "--wait")
		routes := l.must("route", "list", "-n", "hub/node")
		return err == nil && strings.Contains(routes, "berlin") && strings.Contains(routes, "paris")
	})

	l.shell(nil, guide["Remove a site"][0])
	if !poll(evictionTime, func() bool { return l.traces("berlin") == "" }) {
		t.Fatalf("%v after the eviction:\n%s", evictionTime, l.traces("berlin"))
	}
	berlin.stop(t)
	l.startSite(berlin)
	l.expectOut(berlin)
	for _, r := range l.replicas {
		kill(l, r)
	}
	berlin.stop(t)
	for _, r := range l.replicas {
		l.start(r)
	}
	l.startSite(berlin)
	l.expectOut(berlin)

	l.shell(nil, "slim-cp group allow berlin\n"+verify)
}

func TestSiteGetsASecondNodeAndANewSecret(t *testing.T) {
	prepare(t)
	l := startSiteLab(t, `registration_auth: {type: shared_secret}, links: [{group: hub, neighbors: ["*"]}]`)
	guide := sitesGuide(t)
	l.addSite("hub", guide["Add the hubs"], "")
	first := l.addSite("berlin", guide["Add a site"], "--node-id node-1")
	second := &site{machine: &machine{host: l.net.add(0), name: "second"}}
	l.nameHost(first, "node-1.berlin.example")
	l.nameHost(second, "node-2.berlin.example")

	// The two machines share a disk, and so all files but that of the node.
	file, verify := guide["Add a second node"][0], guide["Add a second node"][1]
	file = strings.ReplaceAll(file, "/var/lib/slim-cp-sidecar", filepath.Join(l.folder, "berlin/sidecar"))
	second.commands = []string{first.commands[0], "slim --config " + l.write("second.yaml", file)}
	l.write("berlin/node.yaml", strings.NewReplacer("node-1", "node-2", "node-2", "node-1").Replace(file))
	l.startSite(second)
	first.stop(t)
	l.startSite(first)
	t.Log(l.shell(nil, verify))

	usesOld := func() bool { return strings.Contains(l.must("status", "--wait", "-o", "json"), "OLD_SECRET") }
	l.shell(nil, guide["Change a secret"][0])
	l.await("the warning of the old secret", usesOld)
	l.shell(first, strings.ReplaceAll(guide["Change a secret"][1], "/etc/slim", "berlin"))
	l.await("the new secret", func() bool { return !usesOld() })
	l.shell(nil, verify)
}

// sitesGuide returns the blocks of docs/sites.md and docs/peers.md by heading, with ports below the
// range that clients get. One name stands for all replicas, and the fleet has one hub, the group "hub".
func sitesGuide(t *testing.T) map[string][]string {
	// The lab's cluster has no generated context, so an invitation needs the flags.
	invite := fmt.Sprintf("group invite --address slim-cp.example.org:%d --ca-file ca.pem ", southboundPort)
	inLab := strings.NewReplacer("group invite ", invite, ":463", ":263", "sudo ", "",
		"hub-a,hub-b", "hub", "hub-a", "hub", "--expect-nodes 4", "--expect-nodes 3")
	guide := map[string][]string{}
	for _, block := range append(page.Blocks(t, "sites.md"), page.Blocks(t, "peers.md")...) {
		guide[block.Heading] = append(guide[block.Heading], inLab.Replace(block.Text))
	}
	return guide
}

func (l *lab) nameHost(s *site, name string) {
	l.shell(nil, fmt.Sprintf("echo %s %s >> hosts", s.address, name))
}

// site is a host on which "group join" has run.
type site struct {
	*machine
	commands  []string // as it has printed them
	processes []*process.Process
}

func (s *site) stop(t *testing.T) {
	for _, p := range s.processes {
		p.Kill(t)
	}
	s.processes = nil
}

func startSiteLab(t *testing.T, topology string) *lab {
	folder, err := os.MkdirTemp("", "site") //nolint:usetesting // The path of a socket must be short.
	must.Succeed(t, err)
	t.Cleanup(func() { must.Succeed(t, os.RemoveAll(folder)) })
	l := &lab{t: t, folder: folder, ca: authority.New(t), net: newNetwork(t)}
	l.startReplicas()
	l.must("topology", "apply", l.write("fleet.yaml", "topology: {"+topology+"}"))
	var hosts string
	for _, r := range l.replicas {
		hosts += fmt.Sprintln(r.address, "slim-cp.example.org")
	}
	l.write("hosts", hosts)
	must.Succeed(t, os.Symlink(l.ca.CA(), filepath.Join(folder, "ca.pem")))
	l.installNode()
	return l
}

// installNode writes a stand-in for upstream's program, whose node the bindings contain.
func (l *lab) installNode() {
	here, err := os.Getwd()
	must.Succeed(l.t, err)
	script := fmt.Sprintf("#!/bin/sh\nexec '%s' '%s/../interop/slim_node.py' \"$2\"\n", must.Value(filepath.Abs(python)), here)
	if *upstreamNode != "" {
		script = fmt.Sprintf("#!/bin/sh\nexec %q \"$@\"\n", *upstreamNode)
	}
	must.Succeed(l.t, os.Chmod(l.write("slim", script), 0o700))
}

// script returns the command line of a script at a site, or with nil at the operator's desk.
func (l *lab) script(s *site, text string) []string {
	text = fmt.Sprintf("cd %q; PATH=%q:$PWD:$PATH\n%s", l.folder, filepath.Dir(binaries.Path("slim-cp")), text)
	if s == nil {
		return []string{"env", "SLIM_CP_SERVER=" + l.socket(l.asked), "bash", "-ec", text}
	}
	return s.command("unshare", "-m", "bash", "-ec", fmt.Sprintf("mount --bind %q /etc/hosts\n%s", filepath.Join(l.folder, "hosts"), text))
}

func (l *lab) shell(s *site, text string) string {
	line := l.script(s, text)
	out, err := exec.CommandContext(l.t.Context(), line[0], line[1:]...).CombinedOutput()
	if err != nil {
		l.t.Fatalf("%s: %v\n%s\n%s", text, err, out, l.state())
	}
	return string(out)
}

// addSite runs the guide's commands for a group, and those that they print. The sites share a disk and
// the name of their host, and have no systemd.
func (l *lab) addSite(group string, blocks []string, flags string) *site {
	invite := blocks[0]
	join, _, _ := strings.Cut(strings.ReplaceAll(blocks[1], " --dir /etc/slim", ""), "\n")
	s := &site{machine: &machine{host: l.net.add(len(group) % 3), name: group}}
	l.nameHost(s, group+".example.org")
	printed := l.shell(nil, strings.ReplaceAll(invite, "berlin", group))
	for _, command := range regexp.MustCompile(`slim-cp link add \w+ hub`).FindAllString(printed, -1) {
		l.shell(nil, command)
	}
	more := fmt.Sprintf(" --dir %s --node-id node --listen 127.0.0.1:%d --sidecar-listen 127.0.0.1:26360 %s", group, localPort, flags)
	printed = l.shell(s, strings.ReplaceAll(join, "berlin", group)+more)
	s.commands = strings.Split(strings.TrimSpace(printed), "\n  ")[1:]
	l.startSite(s)
	l.must("status", "--wait", "--expect-groups", group, "--timeout", setupTime.String())
	return s
}

func (l *lab) startSite(s *site) {
	for _, command := range s.commands {
		s.processes = append(s.processes, l.spawn(s.name+"-"+strings.Fields(command)[0], l.script(s, "exec "+strings.TrimSuffix(command, " &"))))
	}
}

// traces returns the lists that still name a group: those of the cluster, and the hub's own.
func (l *lab) traces(group string) (lists string) {
	for _, command := range []string{"route list", "link list", "name list", "route list -n hub/node", "connection list -n hub/node"} {
		if out, err := l.ask(l.asked, strings.Fields(command)...); err != nil || strings.Contains(out, group) {
			lists += command + "\n" + out
		}
	}
	return lists
}

// expectOut waits until a site that has just started is told of its eviction, and checks that it has nothing.
func (l *lab) expectOut(s *site) {
	l.await("the sidecar's refusal", func() bool { return strings.Contains(s.processes[0].Text(process.Stderr), "evicted") })
	l.await("the hub", func() bool { _, err := l.ask(l.asked, "route", "list", "-n", "hub/node"); return err == nil })
	if traces := l.traces(s.name) + l.must("node", "list", "-o", "name"); strings.Contains(traces, s.name) {
		l.t.Fatalf("the site is back:\n%s", traces)
	}
}
