package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"
)

// DefaultServer is the northbound address that commands use when no server is given.
const DefaultServer = "127.0.0.1:50051"

// Options configures the command tree for one program.
type Options struct {
	Dialect Dialect

	// Server is the endpoint to use when no flag, environment variable or file names one. Empty means
	// DefaultServer.
	Server string

	// Offline are further subcommands of "cluster", which contact no control plane.
	Offline []*cobra.Command

	// ConnectionFlags receives the flags that select the control plane and how to reach it (--server,
	// --timeout, --tls.*, …). Nil means that each command has them as its own persistent flags.
	ConnectionFlags *pflag.FlagSet
}

// NewCommands builds the tree: one command per noun, to be added below a
// program's root or below a command like "controller".
func NewCommands(options Options) []*cobra.Command {
	options.Server = cmp.Or(options.Server, DefaultServer)
	t := &commandTree{
		vocabulary:    options.Dialect.vocabulary(),
		defaultServer: options.Server,
		format:        formatTable,
	}
	if options.ConnectionFlags != nil {
		t.connection.define(options.ConnectionFlags, t.vocabulary, options.Server)
	}
	commands := []*cobra.Command{
		t.nodeCommand(),
		t.connectionCommand(),
		t.routeCommand(),
		t.linkCommand(),
		t.segmentCommand(),
	}
	commands = append(commands, t.groupCommands()...)
	if options.Dialect == SlimCP {
		commands = append(commands, t.invitationCommand(), t.evictionCommand(), t.nameCommand(), t.topologyCommand(), t.explainCommand(), t.statusCommand(), t.eventsCommand(),
			t.clusterCommand(options.Offline...), t.snapshotCommand(), t.auditCommand(),
			t.monitorCommand(), t.logLevelCommand(), t.debugCommand(), t.pingCommand(), t.whoamiCommand(), t.consoleCommand())
		t.addListFlags(commands)
	}
	for _, command := range commands {
		if options.ConnectionFlags == nil {
			t.connection.define(command.PersistentFlags(), t.vocabulary, options.Server)
			completeFlag(command, contextFlag, completeWith(contextNames))
			hideUnusedConnectionFlags(command)
		}
	}
	if options.Dialect == SlimCP { // These commands contact no control plane, so they get no connection flags.
		commands = append(commands, t.contextCommand(), t.replicaConfigCommand(), troubleshootCommand())
	}
	for _, command := range commands {
		t.format.define(command, t.vocabulary.outputShorthand)
		addExamples(command, options.Dialect.examples())
		t.makeInterruptible(command, options.Offline)
	}
	return commands
}

// addListFlags adds --watch to each noun's "list" command. It also adds --stale, except to "connection
// list", which queries a node and not the replicated state.
func (t *commandTree) addListFlags(nouns []*cobra.Command) {
	for _, noun := range nouns {
		for _, list := range filterSlice(noun.Commands(), func(command *cobra.Command) bool { return command.Name() == "list" }) {
			if t.addWatchFlag(list); noun.Name() != "connection" {
				t.addStaleFlag(list)
			}
		}
	}
}

// commandTree has the dialect and the flag values that all commands of one program share.
type commandTree struct {
	vocabulary          vocabulary
	defaultServer       string
	connection          connectionFlags
	dev                 devFallback
	report              changeReport
	format              format
	allowStale          bool
	watch               bool
	verbose             bool
	warnedOfFiles       bool // true once the warnings about the client's files are printed
	lacksRows           bool // true if a list has come from a replica without RowService
	groupFilter, sortBy string
}

// connect connects to the control plane, runs call against it and closes the connection. With several
// servers, it tries one after the other until one is available.
//
// It blocks no longer than the timeout, which covers connecting and the whole answer. A slow call
// passes a nonzero limit, which applies unless the user gave a timeout. action describes the attempt in
// errors.
func (t *commandTree) connect(command *cobra.Command, limit time.Duration, action string, call func(context.Context, client) error, options ...grpc.DialOption) error {
	return t.connectServers(command, limit, action, func(ctx context.Context, servers *serverPool) error { return servers.call(ctx, call) }, options...)
}

// connectServers is like connect, but hands the whole serverPool to the function ask, which may make
// several calls.
func (t *commandTree) connectServers(command *cobra.Command, limit time.Duration, action string, ask func(context.Context, *serverPool) error, options ...grpc.DialOption) error {
	endpoints, err := t.endpoints(command)
	if err != nil {
		return err
	}
	if err := checkSingleServer(command, endpoints); err != nil {
		return err
	}
	if limit == 0 || endpoints[0].timeoutGiven {
		limit = endpoints[0].timeout
	}
	ctx, cancel := context.WithTimeout(command.Context(), limit)
	defer cancel()
	var fresh staleReadInfo
	if t.allowStale {
		ctx, options = staleContext(ctx), append(options, grpc.WithStatsHandler(statsObserver(fresh.record)))
	}
	if t.vocabulary.isSlimCP {
		options = append(options, grpc.WithStatsHandler(statsObserver(t.report.record)))
	}
	servers := newServerPool(endpoints, limit, options...)
	defer servers.close()
	if err := runOrAbandon(ctx, func() error { return ask(ctx, servers) }); errors.Is(err, errBlocked) {
		return fmt.Errorf("%s: %w", action, err)
	} else if err != nil {
		return t.newCallError(action, servers, err)
	}
	fresh.printAge(command.ErrOrStderr())
	return nil
}

// nounCommand adds subcommands to the command of a noun, such as "node", which only groups them.
func nounCommand(command *cobra.Command, children ...*cobra.Command) *cobra.Command {
	command.AddCommand(children...)
	return command
}

// listCommand makes the "list" command of a noun.
func listCommand(short string, run func(*cobra.Command) error) *cobra.Command {
	command := verbCommand("list", short, func(command *cobra.Command, _ []string) error { return run(command) })
	command.Aliases = []string{"ls"}
	return command
}

// verbCommand builds a command that takes the arguments named in use. complete optionally has the shell
// completion of each argument.
func verbCommand(use, short string, run func(*cobra.Command, []string) error, complete ...candidateFunc) *cobra.Command {
	_, arguments, _ := strings.Cut(use, " ")
	command := &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs, RunE: run}
	if arguments != "" {
		command.Args = namedArgs(arguments)
	}
	if complete != nil {
		command.ValidArgsFunction = completeArgs(complete...)
	}
	return command
}

// removeCommand makes the "remove" command of a noun.
func removeCommand(arguments, short string, run func(*cobra.Command, []string) error, complete ...candidateFunc) *cobra.Command {
	command := verbCommand("remove "+arguments, short, run, complete...)
	command.Aliases = []string{"rm"}
	return command
}

// filterFlags are the filters that routes and links share.
type filterFlags struct {
	origin, target string
	all            bool
}

func (f *filterFlags) define(command *cobra.Command, t *commandTree) {
	flags, v := command.Flags(), t.vocabulary
	flags.StringVarP(&f.origin, v.originFlag, v.originShorthand, "", "only those whose source is this node")
	flags.StringVarP(&f.target, v.targetFlag, "t", "", "only those whose destination is this node")
	flags.BoolVarP(&f.all, "all", "a", false, "show every status, not only applied")
	completeFlag(command, v.originFlag, completeWith(t.nodeNames))
	completeFlag(command, v.targetFlag, completeWith(t.nodeNames))
}

// statusesText returns "all statuses" with --all, and otherwise "applied only", for the heading of a list.
func (f *filterFlags) statusesText() string {
	if f.all {
		return "all statuses"
	}
	return "applied only"
}

// countText returns a heading like "3 node(s)".
func countText(n int, noun string) string { return fmt.Sprintf("%d %s(s)", n, noun) }

// formatNonZero formats n with the format string part, or returns "" if n is 0.
func formatNonZero[Number int | uint64](part string, n Number) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(part, n)
}
