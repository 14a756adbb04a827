//go:build drills

package drills_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	// guardedNames lets each group have its own names, and all of them meet in channels and run the examples.
	guardedNames = `names:
  rules:
    - {match: "$group/*/*", announce: [$group]}
    - {match: "demo/*/*", announce: [hub-a, hub-b, berlin, paris]}
guard: {trusted: [hub-a, hub-b], mode: enforce}
`
	examples   = "../../docs/examples/"
	wholeFleet = "slim-cp cluster status --wait; slim-cp status --strict --wait --expect-nodes 5"
	// panicLine is what a node logs when it cuts a connection for its age, and at any other panic.
	panicLine = "panicked"
)

var guideNodeURL = fmt.Sprint("http://127.0.0.1:", guideLocalPort)

// oldFleet is the fleet of the guides with applications that stay. It has the guard, and Paris has two pods.
type oldFleet struct {
	*guideLab
	active, spare, berlin *computer
	// nodes has those of the active hub, Berlin, both pods and the spare, in this order.
	nodes []*machine

	began time.Time
	tags  atomic.Int64
}

func startOldFleet(g *guideLab) *oldFleet {
	f := &oldFleet{guideLab: g}
	g.deploy()
	g.expectCommands("the cluster", 3)
	g.shell(g.desk, fmt.Sprintf("cat %q >> fleet.yaml; slim-cp topology apply fleet.yaml", g.lab.write("guard.yaml", guardedNames)))
	f.active, f.spare = g.addHubs()
	f.berlin = g.addSite("berlin")
	node := func(c *computer) []*machine { return []*machine{{host: c.host, name: c.name, longGroup: c.name}} }
	f.nodes = slices.Concat(node(f.active), node(f.berlin), g.addPods("paris"), node(f.spare))
	g.shell(g.desk, wholeFleet)
	return f
}

// addPods makes a site of two nodes. Their files are those of "group join", with what the chart slim-site adds.
func (g *guideLab) addPods(group string) (pods []*machine) {
	computers := []*computer{g.addComputer(group+"-1", len(group)), g.addComputer(group+"-2", len(group))}
	for _, c := range computers {
		pods = append(pods, &machine{host: c.host, name: c.name, longGroup: group})
	}
	kubeconfig := g.lab.serveSlice(slices.Clone(pods), guideLocalPort)
	g.shell(g.desk, fmt.Sprintf("slim-cp group invite %s > %q", group, computers[0].path("home/invitation")))
	g.shell(computers[0], fmt.Sprintf("slim-cp group join invitation --dir /etc/slim --listen 0.0.0.0:%d; cp -a /etc/slim %q", guideLocalPort, computers[1].path("etc")))
	for _, c := range computers {
		file := g.lab.parse(g.read(c.path("etc/slim/node.yaml")))
		file["runtime"] = object{"n_cores": 1}
		service := at(file, "services", "slim/0")
		service["node_id"] = c.name
		service["peers"] = object{"topology": "full_mesh", "discovery": object{"type": "kubernetes", "namespace": "slim", "service_name": "slim", "port": guideLocalPort}}
		c.nodeEnv = []string{kubeconfig}
		g.shell(c, fmt.Sprintf("cat %q > /etc/slim/node.yaml; systemctl enable --now slim-cp-sidecar slim-cp-node", g.lab.write(c.name+".yaml", g.lab.render(file))))
	}
	return pods
}

func (f *oldFleet) runAt(n *machine, name string, args ...string) *process.Process {
	line := slices.Concat(f.clock.env(), []string{"SLIM_NODE=" + guideNodeURL, python, "-B"}, args)
	return f.lab.spawn(name+"-on-"+n.name, n.command(line...))
}

func residentOf(n *machine) string { return n.group() + "/resident/" + n.name }

func serverOf(n *machine) string { return n.group() + "/server/" + n.name }

// settle gives some nodes their applications, with a session with retries from each to each other.
func (f *oldFleet) settle(nodes []*machine) {
	for _, n := range nodes {
		args := []string{"app.py", guideNodeURL, residentOf(n)}
		for _, other := range nodes {
			if other != n {
				args = append(args, "insist:"+residentOf(other))
				f.lab.traffic.flows[residentOf(n)+">"+residentOf(other)] = &flow{}
			}
		}
		f.lab.traffic.apps = append(f.lab.traffic.apps, &app{Process: f.runAt(n, "resident", args...)})
		f.startCrowd(n)
	}
	f.await("the first messages", func() bool { return f.lab.traffic.steady(2 * time.Second) })
	f.began = time.Now()

	firstPod := f.nodes[2]
	f.runAt(firstPod, "rpc-server", examples+"rpc_server.py")
	f.expectExamples()
}

func (f *oldFleet) startCrowd(n *machine) {
	n.crowd = newCrowd(f.lab, n, f.runAt(n, "crowd", "crowd.py", guideNodeURL))
	f.lab.serveAt(n, serverOf(n))
}

func (f *oldFleet) newTag() string { return fmt.Sprintf("n%06d", f.tags.Add(1)) }

// expectExamples calls the old SlimRPC server, and opens a channel with MLS. Its clients are new each
// time, since their sessions would last only an hour with bindings before 3.7.
func (f *oldFleet) expectExamples() {
	berlin, secondPod, tag := f.nodes[1], f.nodes[3], f.newTag()
	member := f.runAt(secondPod, "member-"+tag, examples+"channel_member.py", tag)
	client := f.runAt(berlin, "rpc-client-"+tag, examples+"rpc_client.py", tag)
	moderator := f.runAt(berlin, "moderator-"+tag, examples+"channel_moderator.py", tag, "--say", "hello")
	client.WaitStdout(f.t, "Paris greets "+tag, setupTime)
	member.WaitStdout(f.t, tag+" hears: hello", setupTime)
	for _, example := range []*process.Process{client, moderator, member} {
		if code := example.Wait(f.t, setupTime); code != 0 {
			f.t.Fatalf("an example ends with exit code %d:\n%s", code, example.Text(process.Stderr))
		}
	}
}

// expectNewClients has a new client at each node call a server at each node. The library's own retries must suffice.
func (f *oldFleet) expectNewClients(when string) {
	err := f.lab.repeat(len(f.nodes), len(f.nodes), func(i int) error {
		client := guest{f.nodes[i].crowd, f.nodes[i].group() + "/app/" + f.newTag()}
		defer func() { client.tell("quit")() }()
		err := client.tell("start")().err
		for _, server := range f.nodes {
			err = cmp.Or(err, client.tell("call", serverOf(server))().err)
		}
		return err
	})
	if err != nil {
		f.t.Fatalf("after %s: %v\n%s", when, err, f.status())
	}
}

// expectHealth checks all that must hold at any age, but for new clients.
func (f *oldFleet) expectHealth(when string) {
	f.expectNoLoss(when, f.began)
	f.expectNoPanic()
	f.expectExamples()
	f.shell(f.desk, wholeFleet)
	f.expectInNoLog("replacing a link", "routes lead around a hub", refusalLine, "[ERROR]")
}

func (g *guideLab) expectNoPanic() { g.expectInNoLog(panicLine) }

func (g *guideLab) expectInNoLog(texts ...string) {
	for _, p := range g.programs {
		for _, line := range p.Lines() {
			if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(line.Text, text) }) {
				g.t.Fatalf("a program has logged: %s", line.Text)
			}
		}
	}
}
