//go:build drills

package drills_test

import (
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// step is something that a seed can do. take returns false if the step does not fit the fleet as it is.
type step struct {
	weight int
	take   func(*nemesis) bool
}

// steps holds all that a seed of TestNemesis can do.
// A change of this table gives every seed other steps, also the one of .ci/run.
var steps = []step{
	{2, func(n *nemesis) bool { return n.loseNode(killed) }},
	{2, func(n *nemesis) bool { return n.loseNode(stopped) }},
	{3, func(n *nemesis) bool { return n.loseNode(powerless) }},
	{3, (*nemesis).restartSibling},
	{1, func(n *nemesis) bool { return n.loseReplica(killed) }},
	{1, func(n *nemesis) bool { return n.loseReplica(stopped) }},
	{1, func(n *nemesis) bool { return n.loseReplica(powerless) }},
	{1, (*nemesis).elect},
	{3, (*nemesis).electDuringMove},
	{3, (*nemesis).drain},
	{3, (*nemesis).addLink},
	{2, (*nemesis).removeLink},
	{1, (*nemesis).reshape},
	{2, (*nemesis).changeRule},
	{2, (*nemesis).slowDown},
	{3, (*nemesis).isolate},
	{2, (*nemesis).cutLink},
	{2, (*nemesis).silenceLink},
	{2, (*nemesis).cutSiblings},
	{3, (*nemesis).toggleService},
	{2, (*nemesis).restartApp},
	{1, (*nemesis).finalize},
	{3, (*nemesis).loseAllReplicas},
	{3, (*nemesis).restartSidecar},
	{1, (*nemesis).restartWithSidecar},
	{2, (*nemesis).freeze},
	{2, (*nemesis).pingDuringFaults},
	{6, (*nemesis).mendOldest},
}

// maxLasting bounds the faults that last at one time, so that something is left to judge.
const maxLasting = 3

func (n *nemesis) step() {
	var lots []func(*nemesis) bool
	for _, step := range n.scenario.steps {
		lots = append(lots, slices.Repeat([]func(*nemesis) bool{step.take}, step.weight)...)
	}
	for taken := false; !taken; {
		taken = pick(n, lots)(n)
	}
	if len(n.lasting) > maxLasting {
		n.mendOldest()
	}
}

// begin notes a fault that lasts until it is mended.
func (n *nemesis) begin(name string, mend func()) bool {
	n.note("%s", name)
	n.lasting = append(n.lasting, fault{name: name, mend: mend})
	return true
}

// mendOldest keeps the order, so a node has its way to slim-cp again before it starts.
func (n *nemesis) mendOldest() bool {
	if len(n.lasting) == 0 {
		return false
	}
	oldest := n.lasting[0]
	n.lasting = n.lasting[1:]
	n.note("no longer: %s", oldest.name)
	oldest.mend()
	return true
}

type ending string

const (
	killed    ending = "is killed"
	stopped   ending = "is stopped"
	powerless ending = "loses power"
)

// end ends a machine's programs, and returns what makes it ready to start them again.
func (n *nemesis) end(m *machine, how ending) (repair func()) {
	repair = func() {}
	switch how {
	case powerless:
		repair = n.net.block(m.host, nil)
		n.killSidecar(m)
	case stopped:
		m.Signal(n.t, syscall.SIGTERM)
		poll(5*s, m.Exited)
	}
	kill(n.lab, m)
	if instance := n.services[m]; instance != nil {
		instance.Kill(n.t)
		delete(n.services, m)
	}
	if !slices.Contains(n.group(n.pods), m) {
		return repair
	}
	if how != powerless {
		n.slice.set(m, false)
		return repair
	}
	removal, unblock := time.AfterFunc(podRemoval, func() { n.slice.set(m, false) }), repair
	n.t.Cleanup(func() { removal.Stop() })
	return func() {
		removal.Stop()
		n.slice.set(m, false)
		unblock()
	}
}

func (n *nemesis) loseNode(how ending) bool {
	m := pick(n, running(n.nodes))
	if len(running(n.nodes)) < 3 {
		return false
	}
	var repair func()
	n.begin(m.name+" "+string(how), func() { repair(); n.boot(m) })
	repair = n.end(m, how)
	return true
}

// loseReplica keeps the quorum.
func (n *nemesis) loseReplica(how ending) bool {
	r := pick(n, n.replicas)
	if len(running(n.replicas)) < len(n.replicas) {
		return false
	}
	var repair func()
	n.begin(r.name+" "+string(how), func() {
		repair()
		n.start(r)
		r.WaitStdout(n.t, process.StartedLine, setupTime)
	})
	repair = n.end(r, how)
	n.asked = running(n.replicas)[0]
	return true
}

// withSiblings returns the running nodes that have a running sibling.
func (n *nemesis) withSiblings() []*machine {
	return where(running(n.nodes), func(m *machine) bool { return len(running(n.group(m.group()))) > 1 })
}

func (n *nemesis) restartSibling() bool {
	m := pick(n, n.withSiblings())
	if m == nil || n.isolated[m] {
		return false
	}
	n.restart(m, pick(n, []ending{killed, stopped}))
	return true
}

func (n *nemesis) restart(m *machine, how ending) {
	n.note("%s %s and starts again", m.name, how)
	serves := n.services[m] != nil
	n.end(m, how)()
	n.boot(m)
	if serves {
		n.startService(m)
	}
}

func (n *nemesis) elect() bool {
	n.note("an election")
	n.operate("cluster", "transfer-leader")
	return true
}

func (n *nemesis) electDuringMove() bool {
	if !pick(n, []func() bool{n.drain, n.addLink, n.removeLink})() {
		return false
	}
	n.pause(time.Duration(n.random.IntN(300)) * time.Millisecond)
	return n.elect()
}

// drain drains the node with the most links of a group, and no other.
func (n *nemesis) drain() bool {
	m := pick(n, n.withSiblings())
	if m == nil {
		return false
	}
	most := -1
	for _, sibling := range running(n.group(m.group())) {
		n.operate("node", "undrain", sibling.id())
		if links := linksAt(n.lab, sibling); links > most {
			m, most = sibling, links
		}
	}
	n.note("%s is drained of %d links", m.name, most)
	n.operate("node", "drain", m.id(), "--detach")
	return true
}

// pairsOf returns each pair of some groups once.
func pairsOf(groups []string) (pairs []string) {
	for i, a := range groups {
		for _, b := range groups[i+1:] {
			pairs = append(pairs, a+b)
		}
	}
	return pairs
}

func (n *nemesis) segmentNames() []string { return slices.Sorted(maps.Keys(n.segments)) }

// link adds a pair to a segment, or removes it. It uses slimctl, which needs no guard for tenants.
func (n *nemesis) link(verb, segment, pair string) {
	if _, known := n.segments[segment]; !known && segment != "default" {
		n.operate("segment", "add", segment)
	}
	n.operate("controller", "link", verb, pair[:1], pair[1:], "--segment", segment)
	n.segments[segment] = where(n.segments[segment], func(other string) bool { return other != pair })
	if verb == "add" {
		n.segments[segment] = append(n.segments[segment], pair)
	}
}

func (n *nemesis) addLink() bool {
	segment, pair := pick(n, n.segmentNames()), pick(n, pairsOf(n.groups))
	if slices.Contains(n.segments[segment], pair) {
		return false
	}
	n.note("link add %s in segment %s", pair, segment)
	n.link("add", segment, pair)
	return true
}

func (n *nemesis) removeLink() bool {
	segment := pick(n, n.segmentNames())
	if len(n.segments[segment]) < 2 {
		return false
	}
	pair := pick(n, n.segments[segment])
	n.note("link remove %s in segment %s", pair, segment)
	n.link("remove", segment, pair)
	return true
}

// reshape replaces the topology by a chain, a ring, a star, a mesh, or tenants of the hubs a and b.
func (n *nemesis) reshape() bool {
	all, last := pairsOf(n.groups), n.groups[len(n.groups)-1]
	chain := where(all, func(pair string) bool { return pair[1] == pair[0]+1 })
	tenants := map[string][]string{}
	for _, tenant := range n.groups[2:] {
		tenants["tenant-"+tenant] = []string{"a" + tenant, "b" + tenant}
	}
	wanted := pick(n, []map[string][]string{
		{"default": chain}, {"default": append(slices.Clone(chain), "a"+last)}, {"default": all[:len(n.groups)-1]}, {"default": all}, tenants, tenants,
	})
	n.note("the topology becomes %v", wanted)
	for _, segment := range slices.Sorted(maps.Keys(wanted)) {
		for _, pair := range wanted[segment] {
			if !slices.Contains(n.segments[segment], pair) {
				n.link("add", segment, pair)
			}
		}
	}
	for _, segment := range n.segmentNames() {
		for _, pair := range n.segments[segment] {
			if !slices.Contains(wanted[segment], pair) {
				n.link("remove", segment, pair)
			}
		}
	}
	return true
}

// rule is that of the service. A list that is nil stands for all groups.
type rule struct {
	announce, export []string
	nearest          bool
}

func (n *nemesis) changeRule() bool {
	some := func() []string {
		if n.chance(2) {
			return nil
		}
		return where(n.groups, func(string) bool { return !n.chance(3) })
	}
	n.setRule(rule{some(), some(), n.chance(2)})
	return true
}

func (n *nemesis) setRule(r rule) {
	entry := object{"match": namePrefix + serviceName}
	if r.announce != nil {
		entry["announce"] = r.announce
	}
	if r.export != nil {
		entry["export"] = r.export
	}
	if r.nearest {
		entry["prefer"] = "nearest"
	}
	n.rule = r
	n.note("the rule becomes %v", entry)
	fleet := object{"names": object{"rules": []object{entry}}}
	if n.transport == mutual {
		fleet["topology"] = n.parse(withSecrets)
	}
	n.operate("topology", "apply", "--force", n.write("fleet.yaml", n.render(fleet)))
}

func (n *nemesis) slowDown() bool {
	m := pick(n, slices.Concat(n.nodes, n.replicas))
	return !m.slow.Swap(true) && n.begin("the paths of "+m.name+" are slow", func() { m.slow.Store(false) })
}

// cut drops all packets between two sets of machines, and returns what ends that.
func (n *nemesis) cut(these, those []*machine) (mend func()) {
	var undo []func()
	for _, a := range these {
		for _, b := range those {
			undo = append(undo, n.net.block(a.host, b.host))
		}
	}
	return func() {
		for _, unblock := range undo {
			unblock()
		}
	}
}

// isolate takes slim-cp from a site, or from one of its nodes.
func (n *nemesis) isolate() bool {
	m := pick(n, running(n.nodes))
	name, lost := m.name, []*machine{m}
	if n.chance(2) {
		name, lost = "site "+m.group(), running(n.group(m.group()))
	}
	if len(n.isolated) > 0 {
		return false
	}
	for _, m := range lost {
		n.isolated[m] = true
	}
	mend := n.cut(lost, n.replicas)
	return n.begin(name+" loses slim-cp", func() { mend(); clear(n.isolated) })
}

// cutLink puts a firewall between two linked groups, or between a node and a linked group.
func (n *nemesis) cutLink() bool {
	pair := pick(n, n.segments[pick(n, n.segmentNames())])
	if pair == "" {
		return false
	}
	side := n.random.IntN(2)
	name, these, other := pair[side:][:1], n.group(pair[side:][:1]), pair[1-side:][:1]
	if n.chance(2) {
		these = []*machine{pick(n, these)}
		name = these[0].name
	}
	return n.begin(name+" is cut off from "+other, n.cut(these, n.group(other)))
}

func (n *nemesis) silenceLink() bool {
	pair := pick(n, n.segments[pick(n, n.segmentNames())])
	if pair == "" {
		return false
	}
	n.note("the connection of %s falls silent", pair)
	for _, a := range n.group(pair[:1]) {
		for _, b := range n.group(pair[1:]) {
			n.net.forget(a.host, b.host)
		}
	}
	return true
}

func (n *nemesis) cutSiblings() bool {
	a := pick(n, n.withSiblings())
	if a == nil || n.sweep != shortSweep {
		return false
	}
	b := pick(n, where(running(n.group(a.group())), func(m *machine) bool { return m != a }))
	n.begin(a.name+" is cut off from "+b.name, n.net.block(a.host, b.host))
	n.lasting[len(n.lasting)-1].hidden = a.group() == n.pods && !n.podsPing
	return true
}

func (n *nemesis) toggleService() bool {
	m := pick(n, running(n.nodes))
	if instance := n.services[m]; instance != nil {
		n.note("the service ends on %s", m.name)
		instance.Kill(n.t)
		delete(n.services, m)
		return true
	}
	n.note("the service starts on %s", m.name)
	n.startService(m)
	return true
}

func (n *nemesis) startService(m *machine) {
	n.services[m] = n.startApp(m, serviceName)
	n.services[m].WaitStdout(n.t, "ready", setupTime)
}

// restartApp gives a node's application a new instance id.
func (n *nemesis) restartApp() bool {
	m := pick(n, running(n.nodes))
	n.note("the application on %s restarts", m.name)
	n.renewApp(m)
	return true
}

func (n *nemesis) renewApp(m *machine) {
	m.app.Kill(n.t)
	m.app = n.startApp(m, m.name)
	m.app.WaitStdout(n.t, "ready", setupTime)
}

// finalize needs every replica.
func (n *nemesis) finalize() bool {
	if n.origin == "" || len(running(n.replicas)) < len(n.replicas) {
		return false
	}
	for _, r := range where(n.replicas, func(r *machine) bool { return n.earlier[r.Process] }) {
		n.note("%s is upgraded", r.name)
		n.restartReplica(r)
	}
	n.note("finalize-upgrade")
	n.operate("cluster", "finalize-upgrade")
	n.origin = ""
	for _, m := range running(n.nodes) {
		if n.isolated[m] || lastWords.MatchString(m.Text(process.Stdout)+m.Text(process.Stderr)) {
			n.unheard[m.Process] = true
		}
	}
	return true
}

// members returns the groups that a segment's links name.
func members(pairs []string) []string {
	return slices.Compact(slices.Sorted(strings.SplitSeq(strings.Join(pairs, ""), "")))
}
