//go:build drills

package drills_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// These are the ports of the guides.
const guideSouthboundPort, guideLocalPort, guideLinkPort = 50052, 46357, 46359

// chore matches the lines of a guide that do not count as commands.
var chore = regexp.MustCompile(`^\s*(sudo )?(` + strings.Join([]string{
	`#|cd |export |\w+=\S+$|for .*; do$|done$`,           // the shell's own
	`ssh \S+ mkdir |scp `,                                // copying folders
	`systemd-sysusers |chown -R root:slim-cp|systemctl `, // starting services
	`slim-cp (cluster status|status|ping) `,              // checks
}, "|") + `)`)

// The guides lead from nothing to sites that talk, and through the faults and chores of a fleet.
func TestGuides(t *testing.T) {
	prepare(t)
	g := newGuideLab(t)
	g.deploy()
	g.expectCommands("the cluster", 3)
	hub, _ := g.addHubs()
	berlin := g.addSite("berlin")
	paris := g.addSite("paris")
	g.shell(g.desk, "slim-cp ping berlin paris")
	secrets := g.secrets()

	g.startApp(hub)
	evicted := g.startApp(berlin, hub.name)
	bystander := g.startApp(paris, hub.name)
	g.await("messages", func() bool { return g.lab.traffic.steady(time.Second) })
	start := time.Now()

	g.refuseStrangers(hub, berlin)
	g.killAllReplicas()
	g.expectNoLoss("the death of all replicas", start)
	g.restore(berlin)
	g.expectNoLoss("the restore", start)
	g.evictCutOffSite(hub, berlin, evicted)
	g.expectNoLoss("the eviction of another site", start)
	g.secondWeek()
	g.expectNoLoss("the second week", start)
	if !g.getsReplies(bystander, hub.name) {
		t.Error("the remaining site gets no replies")
	}
	g.expectNoLeak(append(secrets, g.secrets()...))
	g.restoreOntoNewMachines()
	g.expectNoLoss("the restore onto new machines", start)
}

func (g *guideLab) deploy() {
	printed := g.follow("deploy.md",
		"1. Generate the files", "2. Copy the folders", "3. Start the replicas", "4. Connect", "5. Say which groups to link")
	for line := range strings.Lines(page.Section(g.t, "sites.md", "Add the hubs")[1].Text) {
		if line = strings.ReplaceAll(line, "hub-a.example.org", "HOST"); !strings.Contains(printed, line) {
			g.t.Errorf("\"config generate\" does not print the guide's %q", line)
		}
	}
}

func (g *guideLab) addHubs() (a, b *computer) {
	return g.join("Add the hubs", "hub-a", "hub-a"), g.join("Add the hubs", "hub-a", "hub-b")
}

func (g *guideLab) addSite(group string) *computer { return g.join("Add a site", "berlin", group) }

// join follows a section of docs/sites.md for a group, in place of the section's example: it invites,
// joins, and checks if the section does.
func (g *guideLab) join(heading, example, group string) *computer {
	var blocks []string
	for _, block := range page.Section(g.t, "sites.md", heading) {
		blocks = append(blocks, strings.ReplaceAll(block.Text, example, group))
	}
	c := g.addComputer(group, len(group))
	g.enter(g.desk, blocks[0])
	g.shell(g.desk, fmt.Sprintf("cp %s.invitation %q", group, c.path("home")))
	g.enter(c, blocks[1])
	for _, block := range blocks[2:] {
		g.enter(g.desk, block)
	}
	g.expectCommands(group, 2)
	return c
}

// expectCommands counts the commands since its last call.
func (g *guideLab) expectCommands(what string, most int) {
	commands := slices.DeleteFunc(g.typed, chore.MatchString)
	g.typed = nil
	g.t.Logf("%s took %d commands", what, len(commands))
	if len(commands) > most {
		g.t.Errorf("want at most %d:\n%s", most, strings.Join(commands, "\n"))
	}
}

// startApp runs an application that has the name of its site, and sends numbered messages to its peers.
func (g *guideLab) startApp(c *computer, peers ...string) *process.Process {
	return g.startNamedApp(c, c.name, peers...)
}

func (g *guideLab) startNamedApp(c *computer, name string, peers ...string) *process.Process {
	line := c.command(python, "app.py", guideNodeURL, name)
	for _, peer := range peers {
		line = append(line, "talk:"+peer)
		g.lab.traffic.flows[name+">"+peer] = &flow{}
	}
	p := g.lab.spawn("app-"+c.name, line)
	g.lab.traffic.apps = append(g.lab.traffic.apps, &app{Process: p})
	p.WaitStdout(g.t, "ready", setupTime)
	return p
}

// getsReplies has a running application ask questions on a new session.
func (g *guideLab) getsReplies(asker *process.Process, peer string) bool {
	tag := fmt.Sprint(time.Now().UnixNano())
	asker.WriteLine(g.t, tag+" "+peer+" 1")
	return strings.Contains(asker.WaitStdout(g.t, "asked "+tag, setupTime).Text, tag+" 1 ")
}

// expectNoLoss waits for every message up to now. None is sent twice, so patience hides no loss.
func (g *guideLab) expectNoLoss(after string, start time.Time) {
	now, traffic := time.Now(), &g.lab.traffic
	arrived := poll(setupTime, func() bool { return traffic.flowing(start, now) && traffic.steady(time.Second) })
	cost := traffic.measure(start, start, now)
	g.t.Logf("after %s, %d of %d messages are lost", after, cost.lost, cost.sent)
	if !arrived {
		g.t.Fatal(g.status())
	}
}

// dialTLS trusts any server. It presents the files stem.pem and stem.key, unless stem is empty.
func (g *guideLab) dialTLS(from, to *computer, port uint16, stem string) *tls.Conn {
	config := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}}
	if stem != "" {
		pair, err := tls.LoadX509KeyPair(stem+".pem", stem+".key")
		must.Succeed(g.t, err)
		config.Certificates = []tls.Certificate{pair}
	}
	conn, err := from.dial(netip.AddrPortFrom(to.address, port))
	must.Succeed(g.t, err)
	must.Succeed(g.t, conn.SetDeadline(time.Now().Add(setupTime)))
	return tls.Client(conn, config)
}

// greet returns nil if an HTTP/2 server answers, and closes the connection.
func greet(conn net.Conn) error {
	defer conn.Close()
	if _, err := io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"); err != nil {
		return err
	}
	const frameHeaderBytes = 9
	_, err := io.ReadFull(conn, make([]byte, frameHeaderBytes))
	return err
}

func (c *computer) linkKey() string { return c.path("lib/slim-cp-sidecar/link") }

func (g *guideLab) expectRefusal(from, hub *computer, stem string) {
	if err := greet(g.dialTLS(from, hub, guideLinkPort, stem)); !strings.Contains(fmt.Sprint(err), "remote error: tls") {
		g.t.Errorf("%s with the key %q: got %v, want the hub's TLS alert", from.name, stem, err)
	}
}

func (g *guideLab) refuseStrangers(hub, neighbour *computer) {
	must.Succeed(g.t, greet(g.dialTLS(neighbour, hub, guideLinkPort, neighbour.linkKey())))
	stranger := g.addComputer("stranger", 1)
	g.expectRefusal(stranger, hub, "")
	g.expectRefusal(stranger, hub, g.cluster[0].path("etc/slim-cp/server")) // The sites trust its CA.
	if greet(g.dialTLS(stranger, hub, guideLinkPort, "").NetConn()) == nil {
		g.t.Error("the hub answers without TLS")
	}
	if open := g.shell(hub, "ss -Hltn not src 127.0.0.0/8"); strings.Count(open, "\n") != 1 {
		g.t.Errorf("the hub has more open ports than that for links:\n%s", open)
	}
	if log := hub.units["slim-cp-sidecar"].Text(process.Stderr); strings.Contains(log, stranger.address.String()) {
		g.t.Errorf("a stranger can write to the hub's log:\n%s", log)
	}
}

func (g *guideLab) killAllReplicas() {
	for _, replica := range g.cluster {
		replica.units["slim-cp"].Kill(g.t)
	}
	killed := time.Now()
	g.await("messages without replicas", func() bool { return time.Since(killed) > minWatch && g.lab.traffic.steady(time.Second) })
	for _, replica := range g.cluster {
		g.startUnit(replica, "slim-cp")
	}
	g.follow("deploy.md", "Check")
}

// restore brings back a snapshot in the middle of a change of a site's secret, which must go on.
func (g *guideLab) restore(site *computer) {
	g.follow("backup.md", "Save a snapshot")
	g.enter(g.desk, page.Section(g.t, "sites.md", "Change a secret")[0].Text)
	if printed := g.follow("backup.md", "Restore into a running cluster"); strings.Contains(printed, "Warning") {
		g.t.Errorf("an ordinary restore warns:\n%s", printed)
	}
	g.await("the warning of the old secret", func() bool { return g.finds("OLD_SECRET") })
	g.takeNewSecret(site)
	g.shell(g.desk, "slim-cp group add berlin --secret-file new.secret")
	g.shell(g.desk, "slim-cp ping hub-a "+site.name)
}

// takeNewSecret gives a site the file new.secret, and waits until it has registered with that.
func (g *guideLab) takeNewSecret(site *computer) {
	g.shell(g.desk, fmt.Sprintf("cp new.secret %q", site.path("home")))
	g.enter(site, page.Section(g.t, "sites.md", "Change a secret")[1].Text)
	g.await("the new secret of "+site.name, func() bool {
		printed, err := g.try(g.desk, "slim-cp status -o json --expect-groups "+site.name)
		return err == nil && !strings.Contains(printed, "OLD_SECRET")
	})
}

func (g *guideLab) finds(reason string) bool {
	return strings.Contains(g.shell(g.desk, "slim-cp status --wait -o json"), reason)
}

// evictCutOffSite evicts a site that never learns of it, so that only the hub can keep it out.
func (g *guideLab) evictCutOffSite(hub, site *computer, itsApp *process.Process) {
	for _, replica := range g.cluster {
		g.lab.net.block(site.host, replica.host)
	}
	if !g.getsReplies(itsApp, hub.name) {
		g.t.Fatal("the site gets no replies even before its eviction")
	}
	g.follow("sites.md", "Remove a site")
	g.expectSilenced(hub, site, itsApp)
	g.expectRefusal(site, hub, site.linkKey())
}

// expectSilenced checks that soon no message of a site reaches the hub, and none comes back.
func (g *guideLab) expectSilenced(hub, site *computer, itsApp *process.Process) {
	deadline := time.Now().Add(evictionTime)
	g.await("the time that a site may still send", func() bool { return time.Now().After(deadline) })
	if g.getsReplies(itsApp, hub.name) {
		g.t.Errorf("%s gets replies", site.name)
	}

	// The hub's routes alone would stop the replies, but not the site's own messages.
	g.lab.traffic.update()
	name := site.name + ">" + hub.name
	late := g.lab.traffic.flows[name].between(deadline, time.Now())
	if len(late) == 0 || slices.ContainsFunc(late, func(m message) bool { return m.copies > 0 }) {
		g.t.Errorf("%s has sent %d messages: want some, and none to arrive", site.name, len(late))
	}
	delete(g.lab.traffic.flows, name)
}

// secret is a text that must not leave its file.
type secret struct{ path, text string }

// secrets returns the private keys, secrets and invitations that are on the computers now.
func (g *guideLab) secrets() (all []secret) {
	for _, pattern := range []string{
		"etc/slim/secret", "etc/slim-cp/key-1", "etc/slim-cp/*.key", "lib/slim-cp-sidecar/*.key",
		"home/*.invitation", "home/slim-cluster/*.key", "home/slim-cluster/operators/*/*.key",
	} {
		paths, err := filepath.Glob(filepath.Join(g.lab.folder, "*", pattern))
		if len(paths) == 0 {
			g.t.Fatalf("no computer has %s: %v", pattern, err)
		}
		for _, path := range paths {
			// A log would escape the line breaks of PEM, so each long line counts alone.
			for _, text := range regexp.MustCompile(`\S{32,}`).FindAllString(g.read(path), -1) {
				all = append(all, secret{path, text})
			}
		}
	}
	return all
}

func (g *guideLab) expectNoLeak(secrets []secret) {
	secrets = append(secrets, secret{"any key", "PRIVATE KEY"},
		secret{"new.secret", strings.TrimSpace(g.shell(g.desk, "cat new.secret"))})
	texts := map[string]string{
		"the events":     g.shell(g.desk, "slim-cp events --limit 0 -o json"),
		"the audit list": g.shell(g.desk, "slim-cp audit list -o json"),
		"the debug bundle": g.shell(g.desk, `slim-cp debug bundle bundle.tar.gz
			mkdir bundle; tar -C bundle -xf bundle.tar.gz; find bundle -type f -exec gzip -cdf {} +`),
	}
	for _, p := range g.programs {
		texts["the logs"] += p.Text(process.Stdout) + p.Text(process.Stderr)
	}
	for where, text := range texts {
		if !strings.Contains(text, "berlin") {
			g.t.Errorf("the evicted site is not in %s, so that search shows nothing", where)
		}
		for _, s := range secrets {
			if strings.Contains(text, s.text) {
				g.t.Errorf("the content of %s is in %s", s.path, where)
			}
		}
	}
}
