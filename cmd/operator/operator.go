package operator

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

// DefaultServer is the northbound address that is asked when none is given.
const DefaultServer = "127.0.0.1:50051"

// Options says for which program the tree is built.
type Options struct {
	Dialect Dialect

	// Server is the endpoint asked when neither flag, environment nor file names
	// one. Empty means DefaultServer.
	Server string

	// Offline are further commands about the cluster, which ask no control plane.
	Offline []*cobra.Command

	// ConnectionFlags receives the flags that say which control plane to ask and
	// how (--server, --timeout, --tls.*, …). Nil means that each command carries
	// them as persistent flags of its own.
	ConnectionFlags *pflag.FlagSet
}

// NewCommands builds the tree: one command per noun, to be added below a
// program's root or below a command like "controller".
func NewCommands(options Options) []*cobra.Command {
	options.Server = cmp.Or(options.Server, DefaultServer)
	t := &tree{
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
	commands = append(commands, t.membershipCommands()...)
	if options.Dialect == SlimCP {
		commands = append(commands, t.invitationCommand(), t.evictionCommand(), t.nameCommand(), t.topologyCommand(), t.explainCommand(), t.statusCommand(), t.eventsCommand(),
			t.clusterCommand(options.Offline...), t.snapshotCommand(), t.auditCommand(),
			t.monitorCommand(), t.logLevelCommand(), t.debugCommand(), t.pingCommand(), t.whoamiCommand(), t.consoleCommand())
		t.addListFlags(commands)
	}
	for _, command := range commands {
		if options.ConnectionFlags == nil {
			t.connection.define(command.PersistentFlags(), t.vocabulary, options.Server)
			completeFlag(command, contextFlag, offer(contextNames))
			hideUnusedConnectionFlags(command)
		}
	}
	if options.Dialect == SlimCP { // these ask no control plane
		commands = append(commands, t.contextCommand(), t.replicaConfigCommand(), troubleshootCommand())
	}
	for _, command := range commands {
		t.format.define(command, t.vocabulary.outputShorthand)
		addExamples(command, options.Dialect.examples())
		t.neverBlock(command, options.Offline)
	}
	return commands
}

// addListFlags adds --watch to every list of a control plane, and --stale to every list of its state.
func (t *tree) addListFlags(nouns []*cobra.Command) {
	for _, noun := range nouns {
		for _, list := range keep(noun.Commands(), func(command *cobra.Command) bool { return command.Name() == "list" }) {
			if t.addWatchFlag(list); noun.Name() != "connection" {
				t.addStaleFlag(list)
			}
		}
	}
}

// tree holds what the commands of one program share.
type tree struct {
	vocabulary    vocabulary
	defaultServer string
	connection    connectionFlags
	dev           devFallback
	format        format
	stale         bool
	watch         bool
	verbose       bool
	warned        bool // about the client's files
	group, sort   string
}

// connect connects to the control plane, runs call against it and closes the connection. Of
// several control planes one after the other is asked while they are not available.
//
// It blocks no longer than the timeout, which covers connecting and the whole answer. A call
// that takes long gives a limit, which holds where no timeout is given. action says in an
// error what was attempted.
func (t *tree) connect(command *cobra.Command, limit time.Duration, action string, call func(context.Context, client) error, options ...grpc.DialOption) error {
	return t.connectServers(command, limit, action, func(ctx context.Context, servers *servers) error { return servers.call(ctx, call) }, options...)
}

// connectServers is connect for what may call more than once.
func (t *tree) connectServers(command *cobra.Command, limit time.Duration, action string, ask func(context.Context, *servers) error, options ...grpc.DialOption) error {
	endpoints, err := t.endpoints(command)
	if err != nil {
		return err
	}
	if err := checkOne(command, endpoints); err != nil {
		return err
	}
	if limit == 0 || endpoints[0].timeoutGiven {
		limit = endpoints[0].timeout
	}
	ctx, cancel := context.WithTimeout(command.Context(), limit)
	defer cancel()
	var fresh freshness
	if t.stale {
		ctx, options = staleContext(ctx), append(options, grpc.WithStatsHandler(observer(fresh.note)))
	}
	servers := newServers(endpoints, limit, options...)
	defer servers.close()
	if err := unlessBlocked(ctx, func() error { return ask(ctx, servers) }); errors.Is(err, errBlocked) {
		return fmt.Errorf("%s: %w", action, err)
	} else if err != nil {
		return t.newCallError(action, servers, err)
	}
	fresh.say(command.ErrOrStderr())
	return nil
}

// nounCommand makes the command of one noun, which only holds others.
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

// verbCommand makes a command that takes the arguments which its usage names. Each of them may
// have a completion.
func verbCommand(use, short string, run func(*cobra.Command, []string) error, complete ...candidates) *cobra.Command {
	_, arguments, _ := strings.Cut(use, " ")
	command := &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs, RunE: run}
	if arguments != "" {
		command.Args = exactly(arguments)
	}
	if complete != nil {
		command.ValidArgsFunction = positions(complete...)
	}
	return command
}

// removeCommand makes the "remove" command of a noun.
func removeCommand(arguments, short string, run func(*cobra.Command, []string) error, complete ...candidates) *cobra.Command {
	command := verbCommand("remove "+arguments, short, run, complete...)
	command.Aliases = []string{"rm"}
	return command
}

// filterFlags are the filters that routes and links share.
type filterFlags struct {
	origin, target string
	all            bool
}

func (f *filterFlags) define(command *cobra.Command, t *tree) {
	flags, v := command.Flags(), t.vocabulary
	flags.StringVarP(&f.origin, v.originFlag, v.originShorthand, "", "only those whose source is this node")
	flags.StringVarP(&f.target, v.targetFlag, "t", "", "only those whose destination is this node")
	flags.BoolVarP(&f.all, "all", "a", false, "show every status, not only applied")
	completeFlag(command, v.originFlag, offer(t.nodeNames))
	completeFlag(command, v.targetFlag, offer(t.nodeNames))
}

// statuses says in a heading which entries are shown.
func (f *filterFlags) statuses() string {
	if f.all {
		return "all statuses"
	}
	return "applied only"
}

// counted returns a heading like "3 node(s)".
func counted(n int, noun string) string { return fmt.Sprintf("%d %s(s)", n, noun) }

// ifAny returns a part of a heading that has a number, and nothing if that is 0.
func ifAny[Number int | uint64](part string, n Number) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(part, n)
}
