package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/dev"
	"github.com/slim-cp/slim-cp/cmd/cli/dev/devsocket"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// maxDevGroups is the maximum of --groups. A full mesh of that many groups stays within the default
// limit on links.
const maxDevGroups = 400

// simulatedMessages is the notice that keeps users from mistaking the round trips of a simulated ping
// for real SLIM latencies.
const simulatedMessages = `Messages are simulated: "ping" follows the nodes' tables, and crosses no network.`

func newDev() *cobra.Command {
	var options dev.Options
	command := &cobra.Command{
		Use:   "dev",
		Short: "Run three replicas and a simulated fleet on this machine until Ctrl-C",
		Long: "Run three replicas and a simulated fleet on this machine until Ctrl-C. It needs no file, and leaves none without --data-dir.\n\n" +
			"Each simulated node has a sidecar. " + simulatedMessages + "\n\n" +
			"Everything listens on 127.0.0.1. Nodes and replicas connect with TLS; operators need no credentials, " +
			"so every user of the machine can administer the cluster.\n\n" +
			"Your other commands ask this cluster if no server or context is set, this machine has no replica's socket, and " +
			client.DefaultServer + " refuses; " +
			"a change says so on standard error. Of several dev clusters they ask the oldest. " +
			"While a replica has that socket or that port, a change is refused unless --server or a context chooses.",
		Example: "  slim-cp dev\n  slim-cp dev --groups 20 --topology star\n  slim-cp dev --no-fleet --data-dir ./dev",
		Args:    cobra.NoArgs,
		PreRunE: func(command *cobra.Command, _ []string) error { return checkDev(command, options) },
		RunE:    func(command *cobra.Command, _ []string) error { return runDev(command, options) },
	}
	flags := command.Flags()
	flags.IntVar(&options.Groups, "groups", 0, fmt.Sprintf("`number` of simulated groups, with %d nodes each (default %d)", dev.NodesPerGroup, dev.DefaultGroups))
	flags.StringVar(&options.Topology, "topology", "", "mesh (the default), star around group-1, none (\"link add\" links groups), or a `file` for \"topology apply\"")
	flags.BoolVar(&options.NoFleet, "no-fleet", false, "simulate no nodes, and print the configuration for a real one")
	flags.StringVar(&options.DataDir, "data-dir", "", "`directory` that keeps the state, the ports and the number of groups for the next run")
	flags.IntVar(&options.Port, "port", 0, fmt.Sprintf("the first of %d ports (default %d, or the next free ones)", dev.Ports, dev.DefaultPort))
	// The flags were defined just above; the only error is that they do not exist.
	_ = command.MarkFlagDirname("data-dir")
	_ = command.RegisterFlagCompletionFunc("topology", cobra.FixedCompletions([]string{"mesh", "star", "none"}, cobra.ShellCompDirectiveDefault))
	output.AddFlag(command)
	command.AddCommand(
		newDevAction("kill", "Kill a replica of the dev cluster with SIGKILL, by default the leader", "Killed"),
		newDevAction("start", "Start a replica of the dev cluster again, by default all that do not run", "Started"),
		newDevReplica(),
	)
	return command
}

func checkDev(command *cobra.Command, options dev.Options) error {
	const firstPort, lastPort = 1, math.MaxUint16 - dev.Ports + 1
	switch given := command.Flags().Changed; {
	case given("groups") && options.NoFleet:
		return errors.New("--groups counts simulated groups, and --no-fleet simulates none: leave one of them out")
	case given("groups") && (options.Groups < 1 || options.Groups > maxDevGroups):
		return fmt.Errorf("--groups %d: accepted are 1 to %d", options.Groups, maxDevGroups)
	case given("port") && (options.Port < firstPort || options.Port > lastPort):
		return fmt.Errorf("--port %d: accepted are %d to %d", options.Port, firstPort, lastPort)
	case options.Topology == "" || dev.Topologies[options.Topology] != "":
		return nil
	}
	if info, err := os.Stat(options.Topology); err != nil || !info.Mode().IsRegular() {
		return fmt.Errorf("--topology %q: accepted are mesh, star, none and the path of a regular file", options.Topology)
	}
	return nil
}

func runDev(command *cobra.Command, options dev.Options) error {
	// Clean up even if the terminal closes (SIGHUP) or the reader of the output exits (SIGPIPE).
	signals := []os.Signal{syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // Under nohup, SIGHUP stays ignored.
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(command.Context(), signals...)
	defer stop()
	signal.Ignore(syscall.SIGPIPE)
	options.OnReplicaExit = func(replica, how string) {
		command.PrintErrf("%s has ended (%s); \"dev start\" brings it back\n", replica, how)
	}
	options.Version = versionText()
	client.RemoveDeadLocalSocket()
	command.PrintErrln("Starting three replicas…")
	return dev.Run(ctx, options, func(cluster *dev.Cluster) error {
		described := cluster.Describe()
		text := devBanner(cluster, client.DevPort(ctx) == described.Port, options.DataDir != "")
		return output.Print(command, text, described, described.Servers()...)
	})
}

// devBanner returns the startup text with the dev cluster's addresses and some commands to try.
// isDefault is true if commands without flags use this cluster.
func devBanner(cluster *dev.Cluster, isDefault, keepsState bool) string {
	var text strings.Builder
	described := cluster.Describe()
	fmt.Fprintf(&text, "The dev cluster is ready. It is open to every user of this machine.\n\n  Console    %s\n", described.ConsoleURL)
	for _, replica := range described.Replicas {
		fmt.Fprintf(&text, "  %-9s  %s, process %d\n", replica.Name, replica.Server, replica.PID)
	}
	fmt.Fprintf(&text, "  Nodes      %s, with TLS\n", described.NodesEndpoint)
	if cluster.Groups() > 0 {
		fmt.Fprintf(&text, "  Fleet      %d simulated nodes with sidecars in %d group(s), which \"dev kill\" takes too\n  Socket     %s\n",
			cluster.Groups()*dev.NodesPerGroup, cluster.Groups(), described.FleetSocket)
	}
	fmt.Fprintf(&text, "  Logs       %s\n\n", described.Folder)
	if cluster.Groups() == 0 {
		fmt.Fprintf(&text, "The configuration for a real node, also in %s/%s.\nGive each further node its own group or id, and its own port.\n\n%s\n",
			described.Folder, dev.NodeFile, cluster.NodeConfig())
	} else {
		text.WriteString(simulatedMessages + "\n\n")
	}

	server, port := "", ""
	if !isDefault {
		server = shell.Command(" --server http://%s", strings.Join(described.Servers(), ",http://"))
		port = shell.Command(" --port %s", strconv.Itoa(described.Port))
	}
	queries := []string{"node list" + server, "status" + server}
	if cluster.IsFullyConnected() {
		queries = []string{"node list" + server, "ping group-1 group-2" + server, "explain route org/group-2/app-1 group-1" + server}
	}
	// The suggested commands have no shell comments, which an interactive zsh would treat as arguments.
	text.WriteString("Try these in another terminal. \"dev kill\" kills the leader, \"dev start\" brings it back.\n\n")
	program := programName()
	for _, try := range append(queries, "dev kill"+port, "cluster status"+server, "dev start"+port) {
		fmt.Fprintf(&text, "  %s %s\n", program, try)
	}
	if keepsState {
		return text.String() + "\nCtrl-C stops the cluster; its state stays in the data directory.\n"
	}
	return text.String() + "\nCtrl-C stops the cluster and removes its files.\n"
}

// programName returns the shell word that runs this program from any directory: "slim-cp" if PATH leads
// to this executable, and otherwise its path.
func programName() string {
	const name = "slim-cp"
	path, err := os.Executable()
	if err != nil {
		return name
	}
	if onPath, err := exec.LookPath(name); err == nil {
		this, thisErr := os.Stat(path)
		if that, err := os.Stat(onPath); err == nil && thisErr == nil && os.SameFile(this, that) {
			return name
		}
	}
	return shell.Command("%s", path)
}

// newDevAction builds "dev kill" or "dev start", which act on the replicas or simulated nodes of a
// running dev cluster.
func newDevAction(action, short, done string) *cobra.Command {
	var port int
	command := &cobra.Command{
		Use:               action + " [REPLICA|GROUP|NODE]",
		Short:             short,
		Long:              short + ". It returns when the replicas that run have a leader, or are too few for one. It also takes a simulated node, or a group of them.",
		Example:           shell.Command("  slim-cp dev %s\n  slim-cp dev %s cp-2", action, action),
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cobra.FixedCompletions([]string{"cp-1", "cp-2", "cp-3"}, cobra.ShellCompDirectiveNoFileComp),
		RunE: func(command *cobra.Command, args []string) error {
			clusters := devsocket.Find(command.Context())
			at := slices.IndexFunc(clusters, func(c devsocket.Cluster) bool { return port == 0 || c.Port == port })
			switch {
			case len(clusters) == 0:
				return errors.New(`no dev cluster runs: "slim-cp dev" starts one`)
			case at < 0:
				return fmt.Errorf("--port %d: no dev cluster has it; the oldest one has port %d", port, clusters[0].Port)
			}
			outcome, err := clusters[at].Act(command.Context(), action, strings.Join(args, ""))
			if err != nil {
				return err
			}
			if len(outcome.Nodes) > 0 {
				return output.Print(command, done+" "+strings.Join(outcome.Nodes, ", ")+"\n", outcome, outcome.Nodes...)
			}
			text := "All replicas run (to start a node or a group, name it)"
			if len(outcome.Replicas) > 0 {
				text = done + " " + strings.Join(outcome.Replicas, ", ")
			}
			if outcome.Leader == "" {
				text += "; too few replicas run for a quorum\n"
			} else {
				text += "; " + outcome.Leader + " leads\n"
			}
			return output.Print(command, text, outcome, outcome.Replicas...)
		},
	}
	command.Flags().IntVar(&port, "port", 0, "the first port of the dev cluster (default: that of the oldest one)")
	return command
}

// newDevReplica builds the hidden command "dev replica", which "dev" runs as a child process for each replica.
func newDevReplica() *cobra.Command {
	return &cobra.Command{
		Use:    "replica FILE",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(command *cobra.Command, args []string) error {
			go func() {
				// Exit when standard input closes. Only the parent has the pipe's other end, which the
				// system closes however the parent dies.
				_, _ = io.Copy(io.Discard, os.Stdin)
				os.Exit(exit.Failed)
			}()
			return serve(command.Context(), args[0], command.OutOrStdout(), command.ErrOrStderr())
		},
	}
}
