package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/slim-cp/slim-cp/cmd/cli/dev/devsocket"
	"github.com/slim-cp/slim-cp/internal/simulator"
)

// serveControl serves the control socket, by which other commands find the cluster and kill or start
// its parts, until life ends.
func (c *Cluster) serveControl(life context.Context, listener net.Listener) {
	var acting sync.Mutex // allows one action at a time
	act := func(
		do func(context.Context, string) (devsocket.ActionResult, error), toNode func(*simulator.Node) (changed bool),
	) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			acting.Lock()
			defer acting.Unlock()
			name := r.FormValue("replica")
			switch nodes := c.nodesOf(name); {
			case !c.ready.Load():
				http.Error(w, "the dev cluster is still starting", http.StatusServiceUnavailable)
			case len(nodes) > 0:
				outcome := devsocket.ActionResult{Replicas: []string{}}
				for _, node := range nodes {
					outcome.Changed = toNode(node) || outcome.Changed
					outcome.Nodes = append(outcome.Nodes, node.ID())
				}
				c.awaitSidecars(life)
				_ = json.NewEncoder(w).Encode(outcome) // the caller may be gone
			case name != "" && !slices.Contains(replicaNames, name):
				http.Error(w, fmt.Sprintf("%.64q not found among %s and the simulated groups and nodes; start or stop a real node yourself", name, strings.Join(replicaNames, ", ")), http.StatusNotFound)
			default:
				outcome, err := do(life, name)
				if err != nil {
					http.Error(w, err.Error(), http.StatusConflict)
					return
				}
				outcome.Changed = len(outcome.Replicas) > 0
				c.awaitSidecars(life)
				_ = json.NewEncoder(w).Encode(outcome) // the caller may be gone
			}
		}
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(c.Describe()) })
	mux.HandleFunc("POST /kill", act(c.kill, func(node *simulator.Node) bool {
		defer node.Kill()
		return node.Phase() != simulator.Stopped
	}))
	// Start fails for a node that already runs.
	mux.HandleFunc("POST /start", act(c.startReplicas, func(node *simulator.Node) bool { return node.Start() == nil }))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: waitTimeout}
	c.goroutines.Go(func() { _ = server.Serve(listener) })
	c.goroutines.Go(func() {
		<-life.Done()
		_ = server.Close()
		acting.Lock() // Wait for an action in progress, which may still be starting a process.
		defer acting.Unlock()
		c.ready.Store(false)
	})
}

// awaitSidecars gives the sidecars time to attach, so that a ping works right after an action.
func (c *Cluster) awaitSidecars(ctx context.Context) {
	if fleet := c.fleet.Load(); fleet != nil && len(c.runningReplicas()) > len(replicaNames)/2 {
		ctx, cancel := context.WithTimeout(ctx, waitTimeout/5)
		defer cancel()
		fleet.WaitAttached(ctx)
	}
}

// nodesOf returns the simulated node with that id, or the simulated nodes of the group with that name.
func (c *Cluster) nodesOf(name string) []*simulator.Node {
	if fleet := c.fleet.Load(); fleet != nil {
		return slices.DeleteFunc(slices.Clone(fleet.Nodes()), func(node *simulator.Node) bool { return node.ID() != name && node.Group() != name })
	}
	return nil
}

// kill kills a replica, by default the leader, and waits until the remaining replicas have a leader or
// are too few to elect one.
func (c *Cluster) kill(ctx context.Context, name string) (outcome devsocket.ActionResult, err error) {
	if name == "" {
		if name, err = c.awaitLeader(ctx); err != nil {
			return outcome, fmt.Errorf("find the leader: %w", err)
		}
		if name == "" {
			return outcome, errors.New("nobody leads, since too few replicas run: name the one to kill")
		}
	}
	victim := c.processes[slices.Index(replicaNames, name)].Load()
	if !victim.isRunning() {
		return outcome, fmt.Errorf("%s does not run", name)
	}
	victim.kill()
	outcome.Replicas = []string{name}
	if outcome.Leader, err = c.awaitLeader(ctx); err != nil {
		return outcome, fmt.Errorf("%s was killed, and the others have not settled: %w", name, err)
	}
	return outcome, nil
}

// startReplicas starts the named replica, or by default all stopped replicas, and waits until they have
// caught up.
func (c *Cluster) startReplicas(life context.Context, name string) (outcome devsocket.ActionResult, err error) {
	outcome.Replicas = []string{}
	var started []int
	for i, each := range replicaNames {
		if c.processes[i].Load().isRunning() || name != "" && name != each {
			continue
		}
		if err := c.launch(life, i); err != nil {
			return outcome, err
		}
		started, outcome.Replicas = append(started, i), append(outcome.Replicas, each)
	}
	outcome.Leader, err = c.awaitLeader(life, started...)
	// A replica that repairs its files ends, and joins at its next start.
	ended := slices.DeleteFunc(slices.Clone(started), func(i int) bool { return c.processes[i].Load().isRunning() })
	if len(ended) == 0 || life.Err() != nil {
		return outcome, err
	}
	for _, i := range ended {
		if err := c.launch(life, i); err != nil {
			return outcome, err
		}
	}
	outcome.Leader, err = c.awaitLeader(life, started...)
	return outcome, err
}
