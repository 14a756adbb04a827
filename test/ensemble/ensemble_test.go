package ensemble_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/internal/telemetry/logging"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

const (
	// timeout bounds what a test waits for.
	timeout = 40 * time.Second
	poll    = 10 * time.Millisecond
)

// Everything runs on one machine, so all times are short.
var timings = cluster.Timings{Heartbeat: 300 * time.Millisecond, Election: 300 * time.Millisecond, LeaderLease: 300 * time.Millisecond}

// steady are for a test in which the leader must stay: it does on a machine that
// stands still for a second.
var steady = cluster.Timings{Heartbeat: 2 * time.Second, Election: 2 * time.Second, LeaderLease: 2 * time.Second}

const (
	orphanTimeout = 2 * time.Second
	orphanSpread  = 200 * time.Millisecond
)

// ensemble is a control plane of several replicas with its fleet.
type ensemble struct {
	t        *testing.T
	links    *links
	dirs     map[string]string
	datapath *simulator.Network
	nodes    []*simulator.Node
	logged   sharedText
	settings

	mu       sync.Mutex
	replicas map[string]*replica
}

// settings are what a test may want otherwise.
type settings struct {
	timings cluster.Timings
	hold    time.Duration // nobody departs (protocol D3)
	graces  *slimcppb.Graces
	// orphanTimeout is how long a replica that cannot follow the leader keeps its nodes (protocol D4).
	orphanTimeout time.Duration
	// topology is that section of the file, nodeTLS the southbound listener's, and more are further ones.
	topology, nodeTLS, more string
	keepsLog                bool // The replicas log everything to ensemble.logged.
	// snapshots is that part of the section cluster.
	snapshots string
	// setsEnvironment is true for a test that sets variables, and so cannot run beside others.
	setsEnvironment bool
}

func defaults() settings {
	return settings{timings: timings, hold: time.Second, orphanTimeout: orphanTimeout, graces: &slimcppb.Graces{
		FailoverMs: 200, DepartureMs: 1500, ReplicaMs: 1500, DetachedMs: 600_000, TombstoneMs: 60_000, NodeRetentionMs: 86_400_000,
	}}
}

// patient is for a test in which no stream may end. With the short times of the others, a replica on a
// busy machine is rightly taken for cut off.
func patient() settings {
	with := defaults()
	with.timings, with.orphanTimeout, with.graces.ReplicaMs = steady, 10*time.Second, 10_000
	return with
}

// replica is one life of one of them.
type replica struct {
	*cluster.Replica
	server.Parts
	server *server.Server
	name   string
	// wrong, if it is set, is what the others say of the replica's state.
	wrong atomic.Pointer[string]
}

// corruption is what a test says of the replica's state.
func (r *replica) corruption() string {
	if wrong := r.wrong.Load(); wrong != nil {
		return *wrong
	}
	return ""
}

// form makes three replicas one cluster of which all vote.
func form(t *testing.T) *ensemble { return formWith(t, defaults()) }

// formSteady is form for a test in which the leader must stay.
func formSteady(t *testing.T) *ensemble {
	t.Helper()
	settings := defaults()
	settings.timings = steady
	return formWith(t, settings)
}

func formWith(t *testing.T, settings settings) *ensemble {
	t.Helper()
	e := startAll(t, settings)
	if err := e.replicas["a"].Init(t.Context()); err != nil {
		t.Fatal("init:", err)
	}
	for _, name := range names[1:] {
		e.eventually(name+" joins", func() error { return e.replicas[name].Join(t.Context(), "a"+clusterPort) })
	}
	e.eventually("three voters", func() error {
		for _, r := range e.running() {
			voters := 0
			for _, member := range r.Members() {
				if member.Voter {
					voters++
				}
			}
			if voters != len(names) || !r.server.Serving() {
				return fmt.Errorf("%s knows %d voters, serves %t", r.name, voters, r.server.Serving())
			}
		}
		return nil
	})
	return e
}

// mesh is the key of a topology that links all groups.
const mesh = `links: [{group: "*", neighbors: ["*"]}]`

// names are those of the replicas.
var names = []string{"a", "b", "c"}

// startAll starts three replicas that are no cluster yet.
func startAll(t *testing.T, settings settings) *ensemble {
	t.Helper()
	suite.Slow(t)
	if !settings.setsEnvironment {
		t.Parallel() // an ensemble mostly waits
	}
	e := &ensemble{
		t: t, settings: settings, links: newLinks(), dirs: map[string]string{}, replicas: map[string]*replica{},
		datapath: simulator.NewNetwork(simulator.NetworkOptions{}),
	}
	t.TempDir() // the first call registers the removal of all, which has to follow the replicas' end
	t.Cleanup(e.close)
	for _, name := range names {
		e.start(name)
	}
	return e
}

// file is a replica's configuration.
func (e *ensemble) file(name string) string {
	ms := func(d time.Duration) string { return fmt.Sprintf("%dms", d.Milliseconds()) }
	return fmt.Sprintf(`
northbound: {endpoint: "unix://%s", tls: {insecure: true}}
southbound: {endpoint: %q, tls: %s}
admin: {enabled: false}
cluster:
  name: %s
  data_dir: %q
  endpoint: %q
  advertise: %q
  insecure: true
  raft: {heartbeat_timeout: %s, election_timeout: %s, leader_lease_timeout: %s}
  autopilot: {stabilization_time: 200ms, dead_server_cleanup: false}
  snapshots: %s
topology: %s
reconciler: {reconcile_period: 5s}
sessions:
  failover_grace: %dms
  departure_grace: %dms
  replica_grace: %dms
  detached_grace: %dms
  tombstone_retention: %dms
  node_retention: %dms
  shutdown_delay: 50ms
%s`,
		e.operators(name), e.links.open(e.t, name+nodePort), cmp.Or(e.nodeTLS, "{insecure: true}"),
		name, filepath.Join(e.dirs[name], "data"), e.links.open(e.t, name+clusterPort), name+clusterPort,
		ms(e.timings.Heartbeat), ms(e.timings.Election), ms(e.timings.LeaderLease),
		cmp.Or(e.snapshots, "{}"), cmp.Or(e.topology, "{"+mesh+"}"),
		e.graces.GetFailoverMs(), e.graces.GetDepartureMs(), e.graces.GetReplicaMs(), e.graces.GetDetachedMs(),
		e.graces.GetTombstoneMs(), e.graces.GetNodeRetentionMs(), e.more)
}

// operators is the path of the socket on which a replica serves operators.
func (e *ensemble) operators(name string) string {
	return filepath.Join(e.dirs[name], "operators.sock")
}

// start starts a replica on its data directory.
func (e *ensemble) start(name string) *replica {
	e.t.Helper()
	if e.dirs[name] == "" {
		e.dirs[name] = e.t.TempDir()
	}
	file, err := config.Parse(name+".yaml", []byte(e.file(name)))
	if err != nil {
		e.t.Fatal(err)
	}
	r := &replica{name: name}
	log := logging.New(&e.logged, hclog.Debug, false)
	logger := e.logger(name)
	if e.keepsLog {
		logger = log.Logger()
	}
	r.server = server.New(server.Options{
		Config: file, Version: "test", Logger: logger, Log: log, Overrides: server.Overrides{
			Dial: e.links.dialer(name), Corruption: r.corruption, ElectionGrace: e.hold,
			LeaderTimeout: orphanTimeout, OrphanTimeout: e.orphanTimeout, OrphanSpread: orphanSpread,
		},
	})
	if err := r.server.Start(e.t.Context()); err != nil {
		e.t.Fatal(err)
	}
	r.Parts = r.server.Parts()
	r.Replica = r.Parts.Replica
	e.mu.Lock()
	defer e.mu.Unlock()
	e.replicas[name] = r
	return r
}

// logger writes to the test's log if it is verbose. Raft's own chatter would drown
// the rest.
func (e *ensemble) logger(name string) hclog.Logger {
	if !testing.Verbose() {
		return hclog.NewNullLogger()
	}
	return quietRaft{hclog.New(&hclog.LoggerOptions{
		Output: e.t.Output(), Level: hclog.Debug, Name: name, TimeFormat: "05.000", IndependentLevels: true,
	})}
}

type quietRaft struct{ hclog.Logger }

// Named implements hclog.Logger.
func (l quietRaft) Named(name string) hclog.Logger {
	named := l.Logger.Named(name)
	if name == "cluster" {
		named.SetLevel(hclog.Warn)
	}
	return named
}

// take removes a replica from those that run.
func (e *ensemble) take(name string) *replica {
	e.mu.Lock()
	defer e.mu.Unlock()
	r := e.replicas[name]
	delete(e.replicas, name)
	return r
}

// kill ends a replica at once: nothing that it says from here on arrives.
func (e *ensemble) kill(name string) {
	e.t.Helper()
	r := e.take(name)
	e.links.forget(name + clusterPort)
	e.links.forget(name + nodePort)
	e.links.isolate(name, names, true)
	e.links.sever(name)
	e.end(r)
	e.links.isolate(name, names, false)
}

func (e *ensemble) end(r *replica) {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := r.server.Kill(ctx); err != nil {
		e.t.Error("kill:", err)
	}
}

func (e *ensemble) close() {
	var ending sync.WaitGroup
	for _, node := range e.nodes {
		ending.Go(node.Kill)
	}
	ending.Wait()
	for _, r := range e.running() {
		ending.Go(func() { e.end(r) })
	}
	ending.Wait()
}

// running returns the replicas that run, by name.
func (e *ensemble) running() []*replica {
	e.mu.Lock()
	defer e.mu.Unlock()
	var running []*replica
	for _, name := range slices.Sorted(maps.Keys(e.replicas)) {
		running = append(running, e.replicas[name])
	}
	return running
}

// leader returns the replica that leads, once its work has started and the others
// are attached to it.
func (e *ensemble) leader() *replica {
	e.t.Helper()
	var leader *replica
	e.eventually("a leader with relays", func() error {
		leader = nil
		for _, r := range e.running() {
			if leading, _ := r.Leadership(); leading {
				leader = r
			}
		}
		if leader == nil {
			return errors.New("nobody leads")
		}
		for _, r := range e.running() {
			if r != leader && r.Relay.Attached() != leader.ReplicaID() {
				return fmt.Errorf("%s is attached to %q, %s leads", r.name, r.Relay.Attached(), leader.ReplicaID())
			}
		}
		return nil
	})
	return leader
}

// followers returns the others that run.
func (e *ensemble) followers() []*replica {
	leader := e.leader()
	return slices.DeleteFunc(e.running(), func(r *replica) bool { return r == leader })
}

// view is the leader's.
func (e *ensemble) view() *fsm.View { return e.leader().View() }

// eventually looks until the condition holds, and fails with its last error.
func (e *ensemble) eventually(what string, condition func() error) {
	e.t.Helper()
	deadline := time.Now().Add(timeout)
	for {
		err := condition()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			e.t.Fatalf("not in %v: %s: %v", timeout, what, err)
		}
		<-time.After(poll)
	}
}

// throughout looks for a while, and fails when the condition does not hold.
func (e *ensemble) throughout(d time.Duration, what string, condition func() error) {
	e.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); <-time.After(poll) {
		if err := condition(); err != nil {
			e.t.Fatalf("%s: %v", what, err)
		}
	}
}

// join starts a node of a group with one name. It dials the first of the replicas
// that accepts.
func (e *ensemble) join(group, id string, replicas ...*replica) *simulator.Node {
	e.t.Helper()
	return e.joinWith(group, id, func(*simulator.NodeOptions) {}, replicas...)
}

func (e *ensemble) joinWith(group, id string, change func(*simulator.NodeOptions), replicas ...*replica) *simulator.Node {
	e.t.Helper()
	var server simulator.Server
	for _, r := range replicas {
		server = append(server, r.name+nodePort)
	}
	options := simulator.NodeOptions{
		ID: id, Group: group, Servers: []simulator.Server{server},
		Dialer:           e.dialAsNode,
		Endpoint:         fmt.Sprintf("%s.%s.internal:1", id, group),
		ExternalEndpoint: fmt.Sprintf("%s.%s.example:1", id, group),
	}
	change(&options)
	node, err := e.datapath.NewNode(options)
	if err != nil {
		e.t.Fatal(err)
	}
	node.Announce(simulator.InstanceName("org", group, id))
	e.nodes = append(e.nodes, node)
	if err := node.Start(); err != nil {
		e.t.Fatal(err)
	}
	return node
}

// dialAsNode connects a node to a replica.
func (e *ensemble) dialAsNode(ctx context.Context, address string) (net.Conn, error) {
	return e.links.dialer("node")(ctx, "tcp", address)
}

// converged waits until every node is connected, every link stands and every name
// is reached exactly once from every group.
func (e *ensemble) converged() {
	e.t.Helper()
	e.eventually("converged", func() error {
		view := e.view()
		groups := map[string]bool{}
		for _, node := range e.nodes {
			groups[node.Group()] = true
			record, ok := view.Node(node.ID())
			if !ok || !record.Connected() {
				return fmt.Errorf("%s has no session; it is %s", node.ID(), node.Phase())
			}
		}
		live := 0
		for link := range view.Links() {
			if !link.Live() {
				continue
			}
			live++
			if link.Status != fsm.LinkApplied {
				return fmt.Errorf("link %s from %s to %s is %s: %s", link.ID, link.SourceNode, link.DestGroup, link.Status, link.StatusMessage)
			}
		}
		if want := len(groups) * (len(groups) - 1) / 2; live != want {
			return fmt.Errorf("%d links, want %d", live, want)
		}
		for _, node := range e.nodes {
			for route := range view.Routes(fsm.RouteFilter{Source: node.ID()}) {
				if route.Status == fsm.RoutePending || route.Status == fsm.RouteFailed {
					return fmt.Errorf("a route of %s is in status %d", node.ID(), route.Status)
				}
			}
		}
		return e.delivered()
	})
}

// delivered reports what is wrong with the delivery matrix.
func (e *ensemble) delivered() error {
	if defects := e.datapath.Matrix().Complete(simulator.Everything); len(defects) > 0 {
		return fmt.Errorf("%d defects, first: %v", len(defects), defects[0])
	}
	return nil
}

// watchDelivery measures the delivery matrix again and again until the returned
// function is called, and fails the test if it was ever incomplete. A group that
// comes meanwhile takes its time and does not count.
func (e *ensemble) watchDelivery(newcomer string) (stop func()) {
	stopped, measured := make(chan struct{}), make(chan struct{})
	count := 0
	go func() {
		defer close(measured)
		for {
			select {
			case <-stopped:
				return
			case <-time.After(poll):
			}
			defects := slices.DeleteFunc(e.datapath.Matrix().Complete(simulator.Everything), func(d simulator.Defect) bool {
				return newcomer != "" && strings.Contains(d.String(), newcomer+"/")
			})
			if count++; len(defects) > 0 {
				e.t.Errorf("measurement %d: %d defects, first: %v", count, len(defects), defects[0])
				return
			}
		}
	}()
	return func() {
		close(stopped)
		<-measured
		e.t.Logf("the delivery matrix was measured %d times", count)
	}
}

// linkIDs are the ids of the live links, with the nodes at their ends.
func linkIDs(view *fsm.View) map[string][2]string {
	ids := map[string][2]string{}
	for link := range view.Links() {
		if link.Live() {
			ids[link.ID] = [2]string{link.SourceNode, link.DestNode}
		}
	}
	return ids
}

// sessions are the names of all sessions in the state, by node.
func sessions(view *fsm.View) map[string]fsm.SessionName {
	names := map[string]fsm.SessionName{}
	for node := range view.Nodes() {
		if session, ok := node.CommandSession(); ok {
			names[node.ID] = session.Name
		}
	}
	return names
}

func wantEqual[K comparable, V comparable](t *testing.T, what string, got, want map[K]V) {
	t.Helper()
	if !maps.Equal(got, want) {
		t.Errorf("%s changed:\n got %v\nwant %v", what, got, want)
	}
}

// drain stops a replica as an operator does (protocol A3).
func (e *ensemble) drain(r *replica) {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := e.take(r.name).server.Stop(ctx); err != nil {
		e.t.Error("stop:", err)
	}
}

// onlyDials leaves a node without incoming links, whose sources would vouch for it (protocol D2).
func onlyDials(options *simulator.NodeOptions) { options.ExternalEndpoint = "" }
