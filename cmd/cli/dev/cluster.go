package dev

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/cmd/cli/dev/devsocket"
	"github.com/slim-cp/slim-cp/cmd/cli/dev/simfleet"
	"github.com/slim-cp/slim-cp/internal/auth/selfsigned"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/internal/simulator/fleetcontrol"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// DefaultGroups is the number of simulated groups if neither the options nor the data directory give one.
	DefaultGroups = 4
	// NodesPerGroup is the number of simulated nodes in a group. It gives each gateway a sibling.
	NodesPerGroup = 2
	namesPerGroup = 3

	// waitTimeout bounds each wait of the dev cluster, such as for a leader or for the nodes to register.
	waitTimeout  = 45 * time.Second
	pollInterval = 50 * time.Millisecond
)

// Options configures a dev cluster. If Port, Groups or Topology is zero, it keeps its value from the
// last run on DataDir, or else gets the default.
type Options struct {
	// DataDir is the directory that keeps the state between runs. If it is empty, nothing is kept.
	DataDir string
	Port    int
	Groups  int
	NoFleet bool
	// Topology is one of Topologies, or the path of a file for "topology apply".
	Topology string
	// Version is the program's version, which the simulated sidecars report.
	Version string
	// OnReplicaExit is called for each replica that exits while the cluster runs, with its exit status as text.
	OnReplicaExit func(replica, how string)
}

// Cluster is a running dev cluster.
type Cluster struct {
	options    Options
	executable string
	startedAt  time.Time
	// socketDir is the private folder of the sockets. folder has the cluster's files, and equals
	// socketDir if there is no data directory.
	socketDir, folder string
	ports             portRange
	runState          runState
	processes         [3]atomic.Pointer[process]
	ready             atomic.Bool
	fleet             atomic.Pointer[simfleet.Fleet] // nil without simulated nodes
	sidecarTarget     simfleet.Cluster
	goroutines        sync.WaitGroup
}

// Run runs a cluster until the context ends, and calls ready once it can be used. When Run
// returns, all processes have ended, and only the data directory is left.
func Run(ctx context.Context, options Options, ready func(*Cluster) error) (err error) {
	c := &Cluster{options: options, startedAt: time.Now()}
	if c.executable, err = os.Executable(); err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	if options.DataDir != "" {
		if c.folder, err = filepath.Abs(options.DataDir); err != nil {
			return fmt.Errorf("--data-dir: %w", err)
		}
		if c.runState, err = readRunState(c.folder); err != nil {
			return err
		}
	}
	earlierRun := c.runState.Port != 0
	life, end := context.WithCancel(ctx)
	defer func() {
		end()
		c.goroutines.Wait()
		if ctx.Err() != nil {
			err = nil // Ctrl-C during the start is no failure
		}
		err = errors.Join(err, os.RemoveAll(c.socketDir))
	}()
	if err := c.start(life); err != nil {
		return err
	}
	if !options.NoFleet {
		stop, err := c.startFleet(life)
		if err != nil {
			return fmt.Errorf("start the fleet: %w", err)
		}
		defer stop()
	}
	if life.Err() != nil {
		return nil
	}
	c.goroutines.Go(func() { c.watchDepartures(life, earlierRun) })
	c.ready.Store(true)
	if err := ready(c); err != nil {
		return err
	}
	<-life.Done()
	return nil
}

// start launches the three replicas, and returns when they vote and have the topology.
func (c *Cluster) start(life context.Context) error {
	taken, frontListeners, err := reservePorts(c.options.Port, c.runState.Port)
	if err != nil {
		return err
	}
	c.ports, c.runState.Port, c.runState.Groups = taken, int(taken), cmp.Or(c.options.Groups, c.runState.Groups, DefaultGroups)
	c.goroutines.Go(func() { balance(life, frontListeners[0], taken.replicaAddresses(admin), false) })
	c.goroutines.Go(func() { balance(life, frontListeners[1], taken.replicaAddresses(southbound), true) })
	private, socket, err := devsocket.Listen()
	if err != nil {
		return err
	}
	c.socketDir, c.folder = private, cmp.Or(c.folder, private)
	c.serveControl(life, socket)
	if err := c.writeFiles(); err != nil {
		return fmt.Errorf("write the cluster's files: %w", err)
	}
	authority, err := input.ReadCertificates(life, filepath.Join(c.folder, selfsigned.AuthorityFile))
	if err != nil {
		return err
	}
	c.sidecarTarget = simfleet.Cluster{
		Address: taken.nodesAddress(), TLS: &tls.Config{RootCAs: input.Pool(authority), MinVersion: tls.VersionTLS13}, Version: c.options.Version,
	}
	if _, err := c.startReplicas(life, ""); err != nil {
		return err
	}
	if c.options.Topology == "" && c.runState.Topology != "" {
		return c.checkActiveAuth(life) // Apply no topology: the replicas' saved state has it, with any later changes.
	}
	return c.applyTopology(life, cmp.Or(c.options.Topology, "mesh"))
}

func (c *Cluster) applyTopology(ctx context.Context, topology string) error {
	file := filepath.Join(c.folder, topologyFile)
	var err error
	if text, builtIn := Topologies[topology]; builtIn {
		err = c.write(topologyFile, text+"\n")
	} else {
		file, err = filepath.Abs(topology)
		// Check only a regular file in advance. A pipe can be read only once, so "topology apply"
		// reports its errors.
		if info, failed := os.Stat(file); failed == nil && info.Mode().IsRegular() {
			settings, failed := config.LoadForApply(ctx, file)
			if failed != nil {
				return failed // The error already names the file.
			}
			err = c.checkAuth(string(settings.RegistrationAuth.Type))
		}
	}
	if err == nil {
		err = c.runOperatorCommand(ctx, nil, "topology", "apply", "--force", "--config", file)
	}
	if err != nil {
		return fmt.Errorf("--topology %s: %w", topology, err)
	}
	c.runState.Topology = topology
	return c.runState.write(c.folder)
}

// checkAuth refuses a type of registration authentication with which no node could register.
func (c *Cluster) checkAuth(kind string) error {
	switch {
	case kind == string(config.RegistrationSPIRE):
		return errors.New("registration_auth is spire, and the replicas of a dev cluster have no SPIRE agent")
	case kind == string(config.RegistrationSharedSecret) && !c.options.NoFleet:
		return errors.New("registration_auth is shared_secret, and the simulated nodes have no secrets: add --no-fleet, and start nodes that have them")
	}
	return nil
}

func (c *Cluster) checkActiveAuth(ctx context.Context) error {
	var shown bytes.Buffer
	if err := c.runOperatorCommand(ctx, &shown, "topology", "show"); err != nil {
		return err
	}
	active, err := config.Parse("the active fleet configuration", shown.Bytes())
	if err == nil {
		err = c.checkAuth(string(active.RegistrationAuth.Type))
	}
	if err != nil {
		return fmt.Errorf("--data-dir: %w; or name another --topology", err)
	}
	return nil
}

// runOperatorCommand runs a slim-cp command against the cluster, as a child process. output may be nil.
func (c *Cluster) runOperatorCommand(ctx context.Context, output io.Writer, args ...string) error {
	var complaint strings.Builder
	command := c.command(ctx, append(args, "--server", strings.Join(c.ports.replicaAddresses(northbound), ","))...)
	command.Dir, command.Stderr = "", &complaint // Keep the working directory: a user's file may have relative paths.
	command.Stdout = output
	if err := command.Run(); err != nil {
		return errors.New(cmp.Or(strings.TrimPrefix(strings.TrimSpace(complaint.String()), "Error: "), err.Error()))
	}
	return nil
}

// startFleet starts the simulated fleet. It returns when the nodes are registered and, unless something
// prevents it, have their links and routes.
func (c *Cluster) startFleet(ctx context.Context) (stop func(), err error) {
	fleet, err := simfleet.New(simulator.FleetOptions{Groups: c.runState.Groups, NodesPerGroup: NodesPerGroup, Names: namesPerGroup}, c.sidecarTarget)
	if err != nil {
		return nil, err
	}
	stopControl, err := fleetcontrol.Serve(c.Describe().FleetSocket, fleet.Fleet, simulator.Everything, false)
	if err != nil {
		fleet.Close()
		return nil, err
	}
	c.fleet.Store(fleet)
	stop = func() { stopControl(); fleet.Close() }
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if err := cmp.Or(fleet.Start(), fleet.WaitRegistered(ctx)); err != nil {
		stop()
		return nil, err
	}
	fleet.WaitAttached(ctx)
	// Wait until sample messages arrive, since a node announces its names only after it has registered.
	// A timeout is no error: a fleet that does not converge, as when nodes of an earlier run are
	// missing, can still be inspected.
	ctx, cancel = context.WithTimeout(ctx, waitTimeout/3)
	defer cancel()
	for ctx.Err() == nil && c.IsFullyConnected() && len(fleet.Network.Sample(simulator.OneNode, DefaultGroups*namesPerGroup).Complete(simulator.Everything)) > 0 {
		sleep.For(ctx, 4*pollInterval)
	}
	_ = c.runOperatorCommand(ctx, nil, "status", "--wait")
	return stop, nil
}

// Groups returns the number of simulated groups.
func (c *Cluster) Groups() int {
	if c.options.NoFleet {
		return 0
	}
	return c.runState.Groups
}

// IsFullyConnected reports whether the cluster was given a topology in which all simulated groups reach
// each other.
func (c *Cluster) IsFullyConnected() bool {
	return c.Groups() > 1 && (c.runState.Topology == "mesh" || c.runState.Topology == "star")
}

// Describe returns the cluster's addresses and files, and the process ids of the running replicas.
func (c *Cluster) Describe() devsocket.Cluster {
	described := devsocket.Cluster{
		StartedAt: c.startedAt, Port: int(c.ports), ConsoleURL: "http://" + c.ports.consoleAddress() + "/console/",
		NodesEndpoint: c.ports.nodesAddress(), CAFile: filepath.Join(c.folder, selfsigned.AuthorityFile), Folder: c.folder,
	}
	if !c.options.NoFleet {
		described.FleetSocket = filepath.Join(c.socketDir, "fleet.sock")
	}
	for i, name := range replicaNames {
		replica := devsocket.Replica{Name: name, Server: c.ports.replicaAddresses(northbound)[i]}
		if process := c.processes[i].Load(); process.isRunning() {
			replica.PID = process.Pid
		}
		described.Replicas = append(described.Replicas, replica)
	}
	return described
}
