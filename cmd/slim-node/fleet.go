package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/internal/simulator/fleetcontrol"
)

// fleetFlags are the flags of "slim-node fleet".
type fleetFlags struct {
	groups, nodesPerGroup, namesPerGroup int
	groupPrefix                          string
	servers                              []string
	caFile                               string
	controlSocket                        string
	bridgeDir                            string
	topology                             string
	reconnectMode                        string
	logLevel                             string
}

func newFleetCommand() *cobra.Command {
	var flags fleetFlags
	command := &cobra.Command{
		Use:   "fleet",
		Short: "Run a fleet of simulated nodes until SIGTERM",
		Long: `Run a fleet of simulated nodes until SIGTERM: groups "group-1", "group-2", ... with
nodes "group-1/node-1", ... and names "org/group-1/app-1", ... spread over the
nodes of their group. Prints "fleet started" when all nodes are registered.`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			return runFleet(command.Context(), flags, func(line string) { fmt.Fprintln(command.OutOrStdout(), line) })
		},
	}
	set := command.Flags()
	set.IntVar(&flags.groups, "groups", 3, "number of groups")
	set.IntVar(&flags.nodesPerGroup, "nodes-per-group", 1, "nodes in each group")
	set.IntVar(&flags.namesPerGroup, "names", 1, "names announced in each group")
	set.StringVar(&flags.groupPrefix, "group-prefix", "group-", "start of the groups' names; a number follows")
	set.StringArrayVar(&flags.servers, "server", []string{"127.0.0.1:50052"},
		"control plane HOST:PORT[,HOST:PORT...]; addresses after a comma are tried in order; nodes register with each --server")
	set.StringVar(&flags.caFile, "tls-ca", "", "PEM file with the CA of the control plane; empty: plain TCP")
	set.StringVar(&flags.controlSocket, "control", "", "unix socket for slim-node ctl")
	set.StringVar(&flags.bridgeDir, "bridge", "", "folder through which the nodes link with those of other slim-node processes; give each its own --group-prefix")
	set.StringVar(&flags.topology, "topology", "mesh", `what the matrix allows: "mesh" or "star:HUB" (all groups reach each other), or "segments:HUB" (each group and HUB only)`)
	set.StringVar(&flags.reconnectMode, "reconnect", "real",
		`"real": give up as nodes before SLIM 3.6.1 do; "forever": try again as later ones do`)
	set.StringVar(&flags.logLevel, "log-level", "warn", "trace, debug, info, warn or error")
	return command
}

// runFleet runs a fleet until the context ends. It passes the lines of its output to report.
func runFleet(ctx context.Context, flags fleetFlags, report func(line string)) error {
	options, err := flags.options(ctx)
	if err != nil {
		return err
	}
	allowed, err := parseTopology(flags.topology)
	if err != nil {
		return err
	}
	fleet, err := simulator.NewFleet(options)
	if err != nil {
		return err
	}
	defer fleet.Close()
	if flags.bridgeDir != "" {
		bridge, err := fleet.Network.Bridge(flags.bridgeDir)
		if err != nil {
			return err
		}
		defer bridge.Close() //nolint:errcheck // the process ends
	}
	if flags.controlSocket != "" {
		stop, err := fleetcontrol.Serve(flags.controlSocket, fleet, allowed, flags.bridgeDir != "")
		if err != nil {
			return err
		}
		defer stop()
	}
	if err := fleet.Start(); err != nil {
		return err
	}
	if err := fleet.WaitRegistered(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // stopped before all nodes had registered
		}
		return err
	}
	report("fleet started")
	<-ctx.Done()
	return nil
}

func (f fleetFlags) options(ctx context.Context) (simulator.FleetOptions, error) {
	level := hclog.LevelFromString(f.logLevel)
	if level == hclog.NoLevel {
		return simulator.FleetOptions{}, fmt.Errorf("--log-level %q: want trace, debug, info, warn or error", f.logLevel)
	}
	if f.reconnectMode != "real" && f.reconnectMode != "forever" {
		return simulator.FleetOptions{}, fmt.Errorf(`--reconnect %q: want "real" or "forever"`, f.reconnectMode)
	}
	servers, err := parseServers(f.servers)
	if err != nil {
		return simulator.FleetOptions{}, err
	}
	security, err := loadCA(ctx, f.caFile)
	if err != nil {
		return simulator.FleetOptions{}, err
	}
	var retries simulator.Retries
	if f.reconnectMode == "forever" {
		retries = simulator.ShortRetries
	}
	return simulator.FleetOptions{
		Groups:        f.groups,
		NodesPerGroup: f.nodesPerGroup,
		Names:         f.namesPerGroup,
		GroupPrefix:   f.groupPrefix,
		Node: simulator.NodeOptions{
			Servers: servers,
			TLS:     security,
			Retries: retries,
			Logger:  hclog.New(&hclog.LoggerOptions{Name: "slim-node", Level: level, Output: os.Stderr}),
		},
	}, nil
}

// parseServers parses the values of --server. Each value is one control plane, as a comma-separated
// list of addresses.
func parseServers(texts []string) ([]simulator.Server, error) {
	var servers []simulator.Server
	for _, text := range texts {
		server := simulator.Server(strings.Split(text, ","))
		for _, address := range server {
			if _, _, err := net.SplitHostPort(address); err != nil {
				return nil, fmt.Errorf("--server %q: want HOST:PORT", address)
			}
		}
		servers = append(servers, server)
	}
	return servers, nil
}

func loadCA(ctx context.Context, file string) (*tls.Config, error) {
	if file == "" {
		return nil, nil //nolint:nilnil // no file, no TLS
	}
	authorities, err := input.ReadCertificates(ctx, file)
	if input.IsSkippedBlock(err) {
		fmt.Fprintln(os.Stderr, "Warning: --tls-ca:", err)
	} else if err != nil {
		return nil, fmt.Errorf("--tls-ca: %w", err)
	}
	return &tls.Config{RootCAs: input.Pool(authorities), MinVersion: tls.VersionTLS12}, nil
}

// parseTopology parses --topology into a function that reports whether one group must reach another.
func parseTopology(text string) (func(from, to string) bool, error) {
	kind, hub, _ := strings.Cut(text, ":")
	switch {
	case kind == "mesh" && hub == "", kind == "star" && hub != "":
		return simulator.Everything, nil
	case kind == "segments" && hub != "":
		return func(from, to string) bool { return from == hub || to == hub }, nil
	}
	return nil, fmt.Errorf(`--topology %q: want "mesh", "star:HUB" or "segments:HUB"`, text)
}
