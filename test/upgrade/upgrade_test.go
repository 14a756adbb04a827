//go:build e2e

package upgrade_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/dataplane"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/test/authority"
	"github.com/slim-cp/slim-cp/test/observer"
	"github.com/slim-cp/slim-cp/test/process"
)

// exitTooOld is how a replica ends whose binary is older than the schema in use.
const exitTooOld = 12

func TestUpgradeFromTheVersionBefore(t *testing.T) {
	before := buildBefore(t)
	present, err := process.Build()
	if err != nil {
		t.Fatal(err)
	}
	t.Run("three replicas", func(t *testing.T) { upgradeCluster(t, before, present) })
	t.Run("a lone replica", func(t *testing.T) { upgradeLoneReplica(t, before, present) })
}

// The replicas of a cluster are upgraded one after the other, over their data
// directories and under a fleet, go back to the version before, and are upgraded
// again; between that an earlier state is restored. Replicas of both versions lead, and
// no change that was answered is lost. No link gets another id while this version leads:
// the version before sometimes makes a link anew when a node comes back to it. When the
// upgrade is finalized the version before is refused.
func upgradeCluster(t *testing.T, before, present process.Binaries) {
	u := newUpgrade(t, before, present)
	u.replace(t, u.replicas[0], u.present)
	u.restore(t, u.replicas[1])
	for _, order := range []struct {
		to       process.Binaries
		replicas []int
	}{
		{u.present, []int{1, 2}},
		{u.before, []int{2, 0, 1}},
		{u.present, []int{1, 2, 0}},
	} {
		for _, i := range order.replicas {
			u.replace(t, u.replicas[i], order.to)
		}
	}
	if said := u.operate(t, u.replicas[1], "cluster", "finalize-upgrade"); !strings.Contains(said, "Schema 3 is active") {
		t.Errorf("finalize-upgrade says %q", said)
	}
	u.check(t, "after the upgrade was finalized", true)

	old := u.replicas[2]
	u.stop(t, old)
	u.use(t, old, u.before)
	wantTooOld(t, old)
	u.use(t, old, u.present)
	old.Start(t)
	u.check(t, "with the last replica back", true)
	for _, r := range u.replicas {
		u.stop(t, r)
	}
}

// A replica without a cluster is upgraded over its data directory, and goes back until
// the upgrade is finalized.
func upgradeLoneReplica(t *testing.T, before, present process.Binaries) {
	r := process.NewMember(t, before, process.Member{Name: "alone"})
	use := func(binaries process.Binaries) {
		yaml := fmt.Sprintf("northbound: {endpoint: %q, tls: {insecure: true}}\nsouthbound: {endpoint: %q, tls: {insecure: true}}\ndatabase: {type: raft, path: %q}\n",
			r.Northbound, r.Southbound, r.Member.DataDir)
		if binaries == present {
			yaml += "admin: {enabled: false}\n"
		}
		if err := os.WriteFile(r.Config(), []byte(yaml), 0o600); err != nil {
			t.Fatal(err)
		}
		r.Use(binaries)
	}
	for i, binaries := range []process.Binaries{before, present, before, present} {
		if i > 0 {
			r.Stop(t)
		}
		use(binaries)
		r.Start(t)
		r.MustOperate(t, "segment", "add", fmt.Sprintf("segment-%d", i))
		list := r.MustOperate(t, "segment", "list")
		for made := range i + 1 {
			if segment := fmt.Sprintf("segment-%d", made); !strings.Contains(list, segment) {
				t.Errorf("start %d: no %s in\n%s", i+1, segment, list)
			}
		}
	}
	if said := r.MustOperate(t, "cluster", "finalize-upgrade"); !strings.Contains(said, "Schema 3 is active") {
		t.Errorf("finalize-upgrade says %q", said)
	}
	r.Stop(t)
	use(before)
	wantTooOld(t, r)
	use(present)
	r.Start(t)
	r.Stop(t)
}

// wantTooOld starts a replica of the version before, which must end, and say why.
func wantTooOld(t *testing.T, r *process.Replica) {
	t.Helper()
	r.Launch(t)
	code := r.Wait(t, process.ReplicaStop)
	lines := strings.Split(strings.TrimSpace(r.Text(process.Stderr)), "\n")
	if last := lines[len(lines)-1]; code != exitTooOld || !strings.Contains(last, "log needs a newer version of slim-cp") {
		t.Errorf("the version before ended with exit code %d: %s", code, last)
	}
}

// upgrade is a cluster whose replicas are of two versions, under a fleet.
type upgrade struct {
	before, present process.Binaries
	replicas        []*process.Replica
	network         *dataplane.Network
	nodes           []*dataplane.Node
	links           map[string]string // ends by id, as they were last
	leader          *process.Replica
	step            int
	segments        int                                   // made by operators
	version         map[*process.Replica]process.Binaries // that it is of
	saved           string                                // folder of the files that replicas saved
}

// newUpgrade forms a cluster of the version before.
func newUpgrade(t *testing.T, before, present process.Binaries) *upgrade {
	t.Helper()
	u := &upgrade{before: before, present: present, version: map[*process.Replica]process.Binaries{}, saved: t.TempDir()}
	issuer := authority.New(t)
	var members []process.Member
	for i := range 3 {
		name := fmt.Sprintf("cp-%d", i+1)
		members = append(members, process.Member{
			Name: name, NoAdmin: true, YAML: "sessions: {shutdown_delay: 100ms}\n",
			Section: fmt.Sprintf("tls: {source: %s, client_ca: {type: file, path: %q}}, autopilot: {stabilization_time: 300ms}",
				issuer.Issue(t, name), issuer.CA()),
		})
	}
	u.replicas = process.Form(t, u.before, members...)
	for _, r := range u.replicas {
		u.version[r] = u.before
	}
	u.startFleet(t)
	return u
}

// startFleet has four groups linked with each other. Their nodes begin at two replicas
// and know all.
func (u *upgrade) startFleet(t *testing.T) {
	t.Helper()
	u.network = dataplane.NewNetwork(dataplane.NetworkOptions{})
	var groups []string
	for i, prefix := range []string{"a-", "b-"} {
		var server dataplane.Server
		for j := range u.replicas {
			server = append(server, u.replicas[(i+j)%len(u.replicas)].Southbound)
		}
		fleet, err := dataplane.NewFleet(dataplane.FleetOptions{
			Network: u.network, Groups: 2, NodesPerGroup: 2, Names: 4, GroupPrefix: prefix,
			Node: dataplane.NodeOptions{Servers: []dataplane.Server{server}, ReconnectForever: true},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(fleet.Close)
		if err := fleet.Start(); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), process.ReplicaStop)
		err = fleet.WaitRegistered(ctx)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		u.nodes = append(u.nodes, fleet.Nodes()...)
		groups = append(groups, prefix+"1", prefix+"2")
	}
	for i, group := range groups {
		for _, other := range groups[:i] {
			u.operate(t, u.replicas[0], "link", "add", group, other)
		}
	}
	u.delivered(t, "at first")
	u.links, u.leader = u.linkIDs(t, u.replicas[0]), u.replicas[0]
}

// replace stops a replica and starts it with other binaries and the same data
// directory, while operators make changes and nodes announce names. Then it leads.
func (u *upgrade) replace(t *testing.T, r *process.Replica, to process.Binaries) {
	t.Helper()
	kept := u.led(r)
	changes := u.change(t)
	u.stop(t, r)
	u.announce()
	u.use(t, r, to)
	r.Start(t)
	changes()
	what := fmt.Sprintf("with %s of %s", r.Member.Name, u.versionOf(r))
	t.Log(what)
	u.check(t, what, kept)
	u.lead(t, r)
	u.check(t, what+", which leads", kept && u.version[r] == u.present)
}

// led reports whether this version leads, and goes on to when a replica stops.
func (u *upgrade) led(stops *process.Replica) bool {
	if u.leader != stops {
		return u.version[u.leader] == u.present
	}
	for _, r := range u.replicas {
		if u.version[r] != u.present {
			return false
		}
	}
	return true
}

func (u *upgrade) lead(t *testing.T, r *process.Replica) {
	t.Helper()
	u.operate(t, r, "cluster", "transfer-leader", r.Member.Name)
	u.leader = r
}

// restore has the cluster go back to an earlier state while a replica leads. B-205.
func (u *upgrade) restore(t *testing.T, leader *process.Replica) {
	t.Helper()
	file := filepath.Join(u.saved, "earlier")
	u.lead(t, leader)
	u.operate(t, leader, "snapshot", "save", file)
	u.operate(t, leader, "segment", "add", "later")
	u.operate(t, leader, "snapshot", "restore", file)
	u.check(t, "after a restore under "+u.versionOf(leader), u.version[leader] == u.present)
}

// use has the next start of a replica take other binaries, and a file that they read:
// the version before knows no admin section.
func (u *upgrade) use(t *testing.T, r *process.Replica, binaries process.Binaries) {
	t.Helper()
	member := r.Member
	member.NoAdmin = binaries == u.before
	r.Configure(t, member)
	r.Use(binaries)
	u.version[r] = binaries
}

// stop ends a replica. One of this version has logged nothing that an operator must
// act on.
func (u *upgrade) stop(t *testing.T, r *process.Replica) {
	t.Helper()
	r.Stop(t)
	if u.version[r] != u.present {
		return
	}
	for _, line := range r.Lines() {
		if strings.Contains(line.Text, "[ERROR]") {
			t.Errorf("%s: %s", r.Member.Name, line.Text)
		}
	}
}

// operate runs a command of this version against a replica.
func (u *upgrade) operate(t *testing.T, r *process.Replica, args ...string) (stdout string) {
	t.Helper()
	r.Use(u.present)
	defer r.Use(u.version[r])
	return r.MustOperate(t, args...)
}

// change makes changes at all replicas until the returned function is called.
func (u *upgrade) change(t *testing.T) (end func()) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	var endpoints []string
	for _, r := range u.replicas {
		endpoints = append(endpoints, r.Northbound)
	}
	caller := observer.NewCaller(t, endpoints...)
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if err := caller.AddSegment(t.Context(), fmt.Sprintf("segment-%d", u.segments)); err != nil {
				t.Errorf("change %d: %v", u.segments, err)
				return
			}
			u.segments++
		}
	}()
	return func() {
		stop()
		<-done
	}
}

// announce has the first node of each group announce one more name. None is withdrawn:
// while the version before leads, links with routes that a node can no longer delete are
// made anew.
func (u *upgrade) announce() {
	u.step++
	for _, node := range u.nodes {
		if strings.HasSuffix(node.ID(), "/node-1") {
			node.Announce(dataplane.InstanceName("org", node.Group(), fmt.Sprintf("step-%d", u.step)))
		}
	}
}

// check waits until all replicas are well, whichever of them is asked, and messages
// arrive. Then it compares what the replicas know, with each other and, if the links are
// kept, with before.
func (u *upgrade) check(t *testing.T, when string, linksKept bool) {
	t.Helper()
	for _, r := range u.replicas {
		u.operate(t, r, "cluster", "status", "--wait")
	}
	u.delivered(t, when)
	if !linksKept {
		links := u.linkIDs(t, u.replicas[0])
		if len(links) != len(u.links) {
			t.Errorf("%s: %d links, want %d", when, len(links), len(u.links))
		}
		u.links = links
	}
	for _, r := range u.replicas {
		table := u.operate(t, r, "cluster", "status")
		for _, seen := range u.replicas {
			if !u.names(table, seen) {
				t.Errorf("%s: %s does not say that %s is of %s:\n%s", when, r.Member.Name, seen.Member.Name, u.versionOf(seen), table)
			}
		}
		links := u.linkIDs(t, r)
		for id, ends := range u.links {
			if links[id] == "" {
				t.Errorf("%s: link %s (%s) is gone", when, id, ends)
			}
		}
		if len(links) != len(u.links) {
			t.Errorf("%s: %d links, want %d", when, len(links), len(u.links))
		}
	}
	list, err := observer.Dial(t, u.replicas[u.step%3].Northbound).API().ListSegments(t.Context(), &controlplanepb.SegmentListRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if got := len(list.GetSegments()) - 1; got != u.segments {
		t.Errorf("%s: %d segments, %d were made", when, got, u.segments)
	}
	u.sameState(t, when)
}

// names reports whether a line of the table has a replica's name and its version.
func (u *upgrade) names(table string, r *process.Replica) bool {
	for line := range strings.Lines(table) {
		if fields := strings.Fields(line); len(fields) > 0 && fields[0] == r.Member.Name {
			return strings.Contains(line, versionBefore) == (u.version[r] == u.before)
		}
	}
	return false
}

func (u *upgrade) versionOf(r *process.Replica) string {
	if u.version[r] == u.before {
		return "the version before"
	}
	return "this version"
}

// sameState waits until the states that the replicas save are the same, byte for byte.
// Hashes of different versions are not compared by the replicas themselves.
func (u *upgrade) sameState(t *testing.T, when string) {
	t.Helper()
	observer.Eventually(t, when+": the same state on all replicas", func(context.Context) error {
		var states [][]byte
		for _, r := range u.replicas {
			file := filepath.Join(u.saved, r.Member.Name)
			u.operate(t, r, "snapshot", "save", file)
			content, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			states = append(states, content)
		}
		if !bytes.Equal(states[0], states[1]) || !bytes.Equal(states[0], states[2]) {
			return errors.New("they differ")
		}
		return nil
	})
}

// delivered waits until every name is reached from every group.
func (u *upgrade) delivered(t *testing.T, when string) {
	t.Helper()
	observer.Eventually(t, when+": all names to be reached", func(context.Context) error {
		if defects := u.network.MatrixFrom(dataplane.OneNode).Complete(dataplane.Everything); len(defects) > 0 {
			return fmt.Errorf("%d defects, the first: %v", len(defects), defects[0])
		}
		return nil
	})
}

// linkIDs returns the ends of the links that a replica lists, by their ids.
func (u *upgrade) linkIDs(t *testing.T, r *process.Replica) map[string]string {
	t.Helper()
	ids := map[string]string{}
	links, err := observer.Dial(t, r.Northbound).Links(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, link := range links {
		ids[link.GetLinkId()] = link.GetSourceNodeId() + " > " + link.GetDestNodeId()
	}
	return ids
}
