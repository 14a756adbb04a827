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

	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/config/fleetconfig"
	"github.com/slim-cp/slim-cp/dataplane"
	"github.com/slim-cp/slim-cp/internal/dev/devsocket"
	"github.com/slim-cp/slim-cp/internal/dev/simfleet"
	"github.com/slim-cp/slim-cp/internal/fleetcontrol"
	"github.com/slim-cp/slim-cp/internal/input"
	"github.com/slim-cp/slim-cp/internal/selfsigned"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// DefaultGroups is the size of the fleet where none is asked for or remembered.
	DefaultGroups = 4
	// NodesPerGroup gives each gateway a sibling.
	NodesPerGroup = 2
	namesPerGroup = 3

	// patience bounds each wait.
	patience     = 45 * time.Second
	pollInterval = 50 * time.Millisecond
)

// Options say what to run. What is left zero is as in the last run on DataDir, or the default.
type Options struct {
	// DataDir keeps the state; without one, nothing is kept.
	DataDir string
	Port    int
	Groups  int
	NoFleet bool
	// Topology is one of Topologies, or the path of a file for "topology apply".
	Topology string
	// Version is that of the program.
	Version string
	// Ended is told of each replica that ends while the cluster runs.
	Ended func(replica, how string)
}

// Cluster is a running dev cluster.
type Cluster struct {
	options Options
	program string
	started time.Time
	// private is the folder of the sockets. Without a data directory, folder is the same.
	private, folder string
	ports           ports
	kept            kept
	processes       [3]atomic.Pointer[process]
	ready           atomic.Bool
	fleet           atomic.Pointer[simfleet.Fleet] // It is nil without simulated nodes.
	forSidecars     simfleet.Cluster
	running         sync.WaitGroup
}

// Run runs a cluster until the context ends, and calls ready once it can be used. When Run
// returns, all processes have ended, and only the data directory is left.
func Run(ctx context.Context, options Options, ready func(*Cluster) error) (err error) {
	c := &Cluster{options: options, started: time.Now()}
	if c.program, err = os.Executable(); err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	if options.DataDir != "" {
		if c.folder, err = filepath.Abs(options.DataDir); err != nil {
			return fmt.Errorf("--data-dir: %w", err)
		}
		if c.kept, err = readKept(c.folder); err != nil {
			return err
		}
	}
	earlierRun := c.kept.Port != 0
	life, end := context.WithCancel(ctx)
	defer func() {
		end()
		c.running.Wait()
		if ctx.Err() != nil {
			err = nil // Ctrl-C during the start is no failure
		}
		err = errors.Join(err, os.RemoveAll(c.private))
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
	c.running.Go(func() { c.watchDepartures(life, earlierRun) })
	c.ready.Store(true)
	if err := ready(c); err != nil {
		return err
	}
	<-life.Done()
	return nil
}

// start returns when three replicas vote and have the topology.
func (c *Cluster) start(life context.Context) error {
	taken, held, err := takePorts(c.options.Port, c.kept.Port)
	if err != nil {
		return err
	}
	c.ports, c.kept.Port, c.kept.Groups = taken, int(taken), cmp.Or(c.options.Groups, c.kept.Groups, DefaultGroups)
	c.running.Go(func() { balance(life, held[0], taken.of(admin), false) })
	c.running.Go(func() { balance(life, held[1], taken.of(southbound), true) })
	private, socket, err := devsocket.Listen()
	if err != nil {
		return err
	}
	c.private, c.folder = private, cmp.Or(c.folder, private)
	c.serveControl(life, socket)
	if err := c.writeFiles(); err != nil {
		return fmt.Errorf("write the cluster's files: %w", err)
	}
	authority, err := input.ReadCertificates(life, filepath.Join(c.folder, selfsigned.AuthorityFile))
	if err != nil {
		return err
	}
	c.forSidecars = simfleet.Cluster{
		Address: taken.nodes(), TLS: &tls.Config{RootCAs: input.Pool(authority), MinVersion: tls.VersionTLS13}, Version: c.options.Version,
	}
	if _, err := c.revive(life, ""); err != nil {
		return err
	}
	if c.options.Topology == "" && c.kept.Topology != "" {
		return c.checkActiveAuth(life) // the state has it, with what was changed since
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
		// A pipe can be read only once, so apply says what is wrong with it.
		if info, failed := os.Stat(file); failed == nil && info.Mode().IsRegular() {
			fleet, _, failed := fleetconfig.LoadContext(ctx, file)
			if failed != nil {
				return failed // It names the file.
			}
			err = c.checkAuth(fleet.GetRegistrationAuth())
		}
	}
	if err == nil {
		err = c.operate(ctx, nil, "topology", "apply", "--force", "--config", file)
	}
	if err != nil {
		return fmt.Errorf("--topology %s: %w", topology, err)
	}
	c.kept.Topology = topology
	return c.kept.write(c.folder)
}

// checkAuth refuses a kind of registration with which no node would get in.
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
	if err := c.operate(ctx, &shown, "topology", "show"); err != nil {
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

// operate runs an operator's command against the cluster. Its output may be nil.
func (c *Cluster) operate(ctx context.Context, output io.Writer, args ...string) error {
	var complaint strings.Builder
	command := c.command(ctx, append(args, "--server", strings.Join(c.ports.of(northbound), ","))...)
	command.Dir, command.Stderr = "", &complaint // a user's file may refer to others by relative paths
	command.Stdout = output
	if err := command.Run(); err != nil {
		return errors.New(cmp.Or(strings.TrimPrefix(strings.TrimSpace(complaint.String()), "Error: "), err.Error()))
	}
	return nil
}

// startFleet returns when the simulated nodes are registered and, unless something keeps them
// from it, hold their links and routes.
func (c *Cluster) startFleet(ctx context.Context) (stop func(), err error) {
	fleet, err := simfleet.New(dataplane.FleetOptions{Groups: c.kept.Groups, NodesPerGroup: NodesPerGroup, Names: namesPerGroup}, c.forSidecars)
	if err != nil {
		return nil, err
	}
	stopControl, err := fleetcontrol.Serve(c.Describe().Fleet, fleet.Fleet, dataplane.Everything, false)
	if err != nil {
		fleet.Close()
		return nil, err
	}
	c.fleet.Store(fleet)
	stop = func() { stopControl(); fleet.Close() }
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := cmp.Or(fleet.Start(), fleet.WaitRegistered(ctx)); err != nil {
		stop()
		return nil, err
	}
	fleet.WaitAttached(ctx)
	// A fleet that does not converge, as with the nodes of an earlier run missing, is still one
	// to look at. A node announces its names after it has registered.
	ctx, cancel = context.WithTimeout(ctx, patience/3)
	defer cancel()
	for ctx.Err() == nil && c.Linked() && len(fleet.Network.Sample(dataplane.OneNode, DefaultGroups*namesPerGroup).Complete(dataplane.Everything)) > 0 {
		sleep.For(ctx, 4*pollInterval)
	}
	_ = c.operate(ctx, nil, "status", "--wait")
	return stop, nil
}

// Groups returns the number of simulated groups.
func (c *Cluster) Groups() int {
	if c.options.NoFleet {
		return 0
	}
	return c.kept.Groups
}

// Linked reports whether the cluster was given a topology in which all simulated groups reach
// each other.
func (c *Cluster) Linked() bool {
	return c.Groups() > 1 && (c.kept.Topology == "mesh" || c.kept.Topology == "star")
}

// Describe says where the cluster is, and which replicas run.
func (c *Cluster) Describe() devsocket.Cluster {
	described := devsocket.Cluster{
		Started: c.started, Port: int(c.ports), Console: "http://" + c.ports.console() + "/console/",
		Nodes: c.ports.nodes(), CAFile: filepath.Join(c.folder, selfsigned.AuthorityFile), Folder: c.folder,
	}
	if !c.options.NoFleet {
		described.Fleet = filepath.Join(c.private, "fleet.sock")
	}
	for i, name := range replicaNames {
		replica := devsocket.Replica{Name: name, Server: c.ports.of(northbound)[i]}
		if process := c.processes[i].Load(); process.runs() {
			replica.PID = process.Pid
		}
		described.Replicas = append(described.Replicas, replica)
	}
	return described
}
