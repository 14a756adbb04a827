//go:build e2e

package upgrade_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// exitTooOld is how a replica ends whose binary is older than the schema in use.
const exitTooOld = 12

// Three replicas are upgraded under a fleet, go back, and are upgraded again. Both versions
// lead. The tests build first and then run in parallel, so no compiler slows a cluster.
func TestUpgradeFromTheVersionBefore(t *testing.T) {
	before, present := buildBefore(t), buildPresent(t)
	t.Parallel()
	t.Run("a lone replica", func(t *testing.T) { upgradeLoneReplica(t, before, present) })
	t.Run("three replicas", func(t *testing.T) {
		u := newUpgrade(t, before, present)
		u.roll(t, present, 0, 1, 2)
		u.roll(t, before, 2, 0, 1)
		u.roll(t, present, 1, 2, 0)
		schema := present.schema(t)
		u.finalize(t, schema)
		if schema > before.schema(t) {
			u.refuseDowngrade(t, before)
		}
	})
}

// This version is the older one here, so the test shows that its gate works before a
// release depends on it.
func TestUpgradeToAHigherSchema(t *testing.T) {
	present, next := buildPresent(t), buildNext(t)
	t.Parallel()
	presentSchema := present.schema(t)
	u := newUpgrade(t, present, present)
	u.roll(t, next, 0)
	u.finalize(t, presentSchema) // the newer one leads, and must not leave the others behind
	u.roll(t, present, 0)
	u.roll(t, next, 1, 2, 0)
	u.finalize(t, presentSchema+1)
	u.refuseDowngrade(t, present)
}

// A replica without a cluster is upgraded over its data directory, and goes back until
// the upgrade is finalized.
func upgradeLoneReplica(t *testing.T, before, present release) {
	r := process.StartReplica(t, before.Binaries, fmt.Sprintf("database: {type: raft, path: %q}\nsessions: {shutdown_delay: 0s}\n", t.TempDir()))
	for i, to := range []release{present, before, present} {
		r.MustOperate(t, "segment", "add", fmt.Sprintf("segment-%d", i))
		r.Stop(t)
		r.Use(to.Binaries)
		r.Start(t)
		if list := r.MustOperate(t, "segment", "list"); strings.Count(list, "segment-") != i+1 {
			t.Errorf("want %d segments in\n%s", i+1, list)
		}
	}
	schema := present.schema(t)
	wantActive(t, r.MustOperate(t, "cluster", "finalize-upgrade"), schema)
	r.Stop(t)
	if schema > before.schema(t) {
		wantTooOld(t, r, before)
	}
	r.Use(present.Binaries)
	r.Start(t)
	r.Stop(t)
}

func wantActive(t *testing.T, said string, schema int) {
	t.Helper()
	if !strings.Contains(said, fmt.Sprintf("Schema %d is active", schema)) {
		t.Fatalf("finalize-upgrade says %q, want schema %d", said, schema)
	}
}

// wantTooOld starts a replica with an older binary, which must end, and say why.
func wantTooOld(t *testing.T, r *process.Replica, old release) {
	t.Helper()
	r.Use(old.Binaries)
	r.Launch(t)
	code := r.Wait(t, process.ReplicaStop)
	lines := strings.Split(strings.TrimSpace(r.Text(process.Stderr)), "\n")
	if last := lines[len(lines)-1]; code != exitTooOld || !strings.Contains(last, "log needs a newer version of slim-cp") {
		t.Errorf("%s ended with exit code %d: %s", old.Version, code, last)
	}
}

// upgrade is a cluster under a fleet. For as long as it lives, two replicas must take nodes,
// only a replica that stops may end streams, no change may fail twice or be lost, and no
// link may get another id.
type upgrade struct {
	client   release // of operators' commands
	replicas []*replica
	network  *simulator.Network
	nodes    []*simulator.Node
	links    map[string]string // ends by id, as they were at first
	step     int
	segments int    // made by operators
	saved    string // folder of the files that replicas saved
}

func newUpgrade(t *testing.T, from, client release) *upgrade {
	t.Helper()
	u := newCluster(t, from, client, process.Member{})
	u.startFleet(t)
	u.begin(t)
	return u
}

// newCluster forms three replicas without nodes. They get the YAML and SouthboundTLS of common.
func newCluster(t *testing.T, from, client release, common process.Member) *upgrade {
	t.Helper()
	u := &upgrade{client: client, saved: t.TempDir()}
	issuer := authority.New(t)
	var members []process.Member
	for i := range 3 {
		name := fmt.Sprintf("cp-%d", i+1)
		members = append(members, process.Member{
			Name: name, YAML: "sessions: {shutdown_delay: 100ms}\n" + common.YAML, SouthboundTLS: common.SouthboundTLS,
			Section: fmt.Sprintf("tls: {source: %s, client_ca: {type: file, path: %q}}, autopilot: {stabilization_time: 300ms}",
				issuer.Issue(t, name), issuer.CA()),
		})
	}
	for _, r := range process.Form(t, from.Binaries, members...) {
		u.replicas = append(u.replicas, &replica{Replica: r, release: from})
	}
	u.operate(t, u.replicas[0], "cluster", "status", "--wait")
	return u
}

// begin waits for the links that must be kept, and watches the replicas from then on.
func (u *upgrade) begin(t *testing.T) {
	t.Helper()
	u.delivered(t, "at first")
	u.operate(t, u.replicas[0], "status", "--wait")
	u.links = u.linkIDs(t, u.replicas[0])
	for _, r := range u.replicas {
		r.watchReady(t)
	}
}

// startFleet links six groups with each other. Their nodes know all replicas, and those of
// two groups prefer each.
func (u *upgrade) startFleet(t *testing.T) {
	t.Helper()
	u.network = simulator.NewNetwork(simulator.NetworkOptions{})
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return u.replicas[slices.IndexFunc(u.replicas, func(r *replica) bool { return r.Southbound == address })].dial(ctx, t)
	}
	var groups []string
	for i, prefix := range []string{"a-", "b-", "c-"} {
		var server simulator.Server
		for j := range u.replicas {
			server = append(server, u.replicas[(i+j)%len(u.replicas)].Southbound)
		}
		fleet, err := simulator.NewFleet(simulator.FleetOptions{
			Network: u.network, Groups: 2, NodesPerGroup: 2, Names: 4, GroupPrefix: prefix,
			Node: simulator.NodeOptions{Servers: []simulator.Server{server}, Dialer: dial, Retries: simulator.ShortRetries},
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
}

// roll gives replicas another release, one after the other. Each then leads.
func (u *upgrade) roll(t *testing.T, to release, order ...int) {
	t.Helper()
	for _, i := range order {
		r := u.replicas[i]
		when := fmt.Sprintf("with %s at %s", r.Member.Name, to.Version)
		t.Log(when)
		stop := u.change(t)
		u.restart(t, r, to, u.announce)
		u.delivered(t, when)
		u.operate(t, r, "cluster", "transfer-leader", r.Member.Name)
		u.announce()
		stop()
		u.check(t, when)
		u.sameState(t, when)
	}
}

// restart follows the steps of docs/deploy.md. Only "cluster status --wait" tells it that the
// replica is back.
func (u *upgrade) restart(t *testing.T, r *replica, to release, whileDown func()) {
	t.Helper()
	restarted, stopped := r.restarting.begin(), r.stopping.begin()
	r.Stop(t)
	stopped()
	wantNoErrors(t, r)
	whileDown()
	r.release = to
	r.Use(to.Binaries)
	r.Launch(t)
	u.operate(t, u.replicas[(slices.Index(u.replicas, r)+1)%len(u.replicas)], "cluster", "status", "--wait")
	restarted()
}

// finalize runs finalize-upgrade, after which a schema must be active.
func (u *upgrade) finalize(t *testing.T, schema int) {
	t.Helper()
	stop := u.change(t)
	wantActive(t, u.operate(t, u.replicas[1], "cluster", "finalize-upgrade"), schema)
	u.announce()
	stop()
	u.check(t, "after finalize-upgrade")
}

// refuseDowngrade tries an older binary, which must harm neither its data nor the others.
func (u *upgrade) refuseDowngrade(t *testing.T, old release) {
	t.Helper()
	r, stop := u.replicas[2], u.change(t)
	u.restart(t, r, r.release, func() { wantTooOld(t, r.Replica, old) })
	stop()
	u.check(t, "after a refused downgrade")
	for _, r := range u.replicas {
		wantNoErrors(t, r)
	}
}

// wantNoErrors checks that a replica has logged nothing that an operator must act on.
func wantNoErrors(t *testing.T, r *replica) {
	t.Helper()
	for _, line := range r.Lines() {
		if strings.Contains(line.Text, "[ERROR]") {
			t.Errorf("%s: %s", r.Member.Name, line.Text)
		}
	}
}

// operate runs a command of this version against a replica.
func (u *upgrade) operate(t *testing.T, r *replica, args ...string) (stdout string) {
	t.Helper()
	r.Use(u.client.Binaries)
	return r.MustOperate(t, args...)
}

// change makes changes at all replicas, each with one retry, until stop is called.
func (u *upgrade) change(t *testing.T) (stop func()) {
	t.Helper()
	var endpoints []string
	for _, r := range u.replicas {
		endpoints = append(endpoints, r.Northbound)
	}
	caller := observer.NewCaller(t, endpoints...)
	return repeat(t, func() error {
		u.segments++
		return caller.AddSegment(t.Context(), fmt.Sprintf("segment-%d", u.segments))
	})
}

// announce has the first node of each group announce one more name. None is withdrawn: a node
// that has reconnected cannot delete its older routes over incoming links, so an older leader
// would replace those links 10 s later (protocol N6).
func (u *upgrade) announce() {
	u.step++
	for _, node := range u.nodes {
		if strings.HasSuffix(node.ID(), "/node-1") {
			node.Announce(simulator.InstanceName("org", node.Group(), fmt.Sprintf("step-%d", u.step)))
		}
	}
}

// check waits until all replicas are healthy and messages arrive. Then it compares what each
// replica says with what it should.
func (u *upgrade) check(t *testing.T, when string) {
	t.Helper()
	u.delivered(t, when)
	for _, r := range u.replicas {
		table := u.operate(t, r, "cluster", "status", "--wait", "-o", "wide") // The narrow table may shorten a version.
		for _, seen := range u.replicas {
			if !showsVersion(table, seen) {
				t.Errorf("%s: %s does not say that %s runs %s:\n%s", when, r.Member.Name, seen.Member.Name, seen.release.Version, table)
			}
		}
		if links := u.linkIDs(t, r); !maps.Equal(links, u.links) {
			t.Fatalf("%s: the links are\n%v, want\n%v", when, links, u.links)
		}
		list, err := observer.Dial(t, r.Northbound).API().ListSegments(t.Context(), &controlplanepb.SegmentListRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if got := len(list.GetSegments()) - 1; got != u.segments {
			t.Errorf("%s: %d segments, %d were made", when, got, u.segments)
		}
	}
}

func showsVersion(table string, r *replica) bool {
	for line := range strings.Lines(table) {
		if fields := strings.Fields(line); len(fields) > 0 && fields[0] == r.Member.Name {
			return strings.Contains(line, r.release.Version)
		}
	}
	return false
}

// sameState waits until the states that the replicas save are the same, byte for byte.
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
		if defects := u.network.MatrixFrom(simulator.OneNode).Complete(simulator.Everything); len(defects) > 0 {
			return fmt.Errorf("%d defects, the first: %v", len(defects), defects[0])
		}
		return nil
	})
}

// linkIDs returns the ends of the links that a replica lists, by their ids.
func (u *upgrade) linkIDs(t *testing.T, r *replica) map[string]string {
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
