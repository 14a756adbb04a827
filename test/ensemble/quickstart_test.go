package ensemble_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/internal/simulator"
)

// Three replicas become a cluster, a fleet comes, messages
// arrive. The replica that holds all streams stops, and is brought back.
func TestQuickStart(t *testing.T) {
	with := defaults()
	with.timings = steady // no election that nobody asked for
	e := startAll(t, with)
	e.operate("a", "cluster", "init")
	e.operate("b", "cluster", "join", "a"+clusterPort)
	e.operate("c", "cluster", "join", "a"+clusterPort)
	if status := e.operate("b", "cluster", "status"); strings.Count(status, " healthy ") != len(names) {
		t.Errorf("cluster status:\n%s", status)
	}

	fleet := e.fleet(3, 2, 2)
	e.eventually("all nodes are registered", e.connected)
	e.operate("b", "status", "--wait")
	if nodes := e.operate("b", "node", "list"); !strings.Contains(nodes, "6 node(s) registered") {
		t.Errorf("node list:\n%s", nodes)
	}
	if links := e.operate("b", "link", "list"); !strings.Contains(links, "Links: 3 ") {
		t.Errorf("link list:\n%s", links)
	}
	e.eventually("each message arrives once", e.delivered)

	e.drain(e.replicas["a"])
	e.eventually("all nodes are on other replicas", func() error {
		return errors.Join(e.connected(), e.delivered())
	})
	e.operate("b", "status", "--wait")
	e.start("a")
	e.operate("a", "cluster", "status", "--wait")
	e.operate("a", "status", "--wait")
	e.eventually("each message arrives once", e.delivered)
	if lost := fleet.GaveUp(); len(lost) > 0 {
		t.Errorf("%d nodes will never come back", len(lost))
	}
}

// fleet starts simulated nodes that try the replicas in order.
func (e *ensemble) fleet(groups, nodesPerGroup, appNames int) *simulator.Fleet {
	e.t.Helper()
	var servers simulator.Server
	for _, name := range names {
		servers = append(servers, name+nodePort)
	}
	fleet, err := simulator.NewFleet(simulator.FleetOptions{
		Groups: groups, NodesPerGroup: nodesPerGroup, Names: appNames, Network: e.datapath,
		Node: simulator.NodeOptions{Servers: []simulator.Server{servers}, Dialer: e.dialAsNode},
	})
	if err != nil {
		e.t.Fatal(err)
	}
	e.nodes = append(e.nodes, fleet.Nodes()...)
	if err := fleet.Start(); err != nil {
		e.t.Fatal(err)
	}
	return fleet
}

// connected reports which node has no session on a replica that runs.
func (e *ensemble) connected() error {
	here := map[string]bool{}
	for _, r := range e.running() {
		here[r.ReplicaID()] = true
	}
	for _, node := range e.nodes {
		record, ok := e.view().Node(node.ID())
		if !ok {
			return fmt.Errorf("%s is not known", node.ID())
		}
		if session, ok := record.CommandSession(); !ok || !here[session.Name.ReplicaID] {
			return fmt.Errorf("the sessions of %s are %v", node.ID(), record.Sessions)
		}
	}
	return nil
}

// operate runs an operator's command against a replica, and returns what it prints.
func (e *ensemble) operate(name string, arguments ...string) string {
	e.t.Helper()
	stdout, stderr, code := e.try(name, arguments...)
	if code != exit.Done {
		e.t.Fatalf("slim-cp %s: exit code %d: %s", strings.Join(arguments, " "), code, stderr)
	}
	return stdout
}

// try is operate for a command that may fail.
func (e *ensemble) try(name string, arguments ...string) (stdout, stderr string, code int) {
	root := &cobra.Command{Use: "slim-cp"}
	root.AddCommand(cli.NewCommands(cli.Options{Dialect: cli.SlimCP})...)
	var out, errs bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&errs)
	if !slices.Contains(arguments, "--server") {
		arguments = append(arguments, "--server", "unix://"+e.operators(name), "--timeout", timeout.String())
	}
	root.SetArgs(arguments)
	code = cli.Execute(e.t.Context(), root)
	return out.String(), errs.String(), code
}
