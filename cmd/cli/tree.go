package cli

import (
	"cmp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

// Dialect selects the terms and flags of a program: slim-cp's or slimctl's.
type Dialect int

const (
	// SlimCP is our own dialect: groups, -o for the output format.
	SlimCP Dialect = iota
	// Slimctl is the dialect of the upstream tool: domains, -o for the origin,
	// a configuration file and a token file of its own.
	Slimctl
)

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
	options.Server = cmp.Or(options.Server, client.DefaultServer)
	if options.Dialect == Slimctl {
		return slimctlCommands(options)
	}
	return slimCPCommands(options)
}

// slimCPCommands builds the nouns of slim-cp.
func slimCPCommands(options Options) []*cobra.Command {
	c, printer := client.New(client.SlimCP, options.Server), output.NewPrinter(output.SlimCPStyle)
	nouns := []*cobra.Command{
		nodeCommand(c, printer),
		connectionCommand(c, printer),
		routeCommand(c, printer),
		linkCommand(c, printer),
		segmentCommand(c, printer),
		groupCommand(c, printer),
		invitationCommand(c, printer),
		evictionCommand(c, printer),
		nameCommand(c, printer),
		topologyCommand(c, printer),
		explainCommand(c, printer),
		statusCommand(c, printer),
		eventsCommand(c, printer),
		clusterCommand(c, printer, options.Offline...),
		snapshotCommand(c, printer),
		auditCommand(c, printer),
		monitorCommand(c, printer),
		logLevelCommand(c, printer),
		debugCommand(c),
		pingCommand(c, printer),
		whoamiCommand(c, printer),
		consoleCommand(c),
	}
	addConnectionFlags(nouns, c, options.ConnectionFlags)
	// These commands contact no control plane, so they get no connection flags.
	nouns = append(nouns, contextCommand(printer), replicaConfigCommand(printer), troubleshootCommand())
	for _, noun := range nouns {
		printer.Format.AddFlag(noun, "o")
		addChecks(noun, c, printer)
		addExamples(noun, slimCPExamples)
		makeInterruptible(noun, c, options.Offline)
	}
	return nouns
}

// addConnectionFlags defines the client's flags in shared, or as persistent flags of each noun if shared is nil.
func addConnectionFlags(nouns []*cobra.Command, c *client.Client, shared *pflag.FlagSet) {
	if shared != nil {
		c.AddFlags(shared)
		return
	}
	for _, noun := range nouns {
		c.AddFlags(noun.PersistentFlags())
		cmdline.CompleteFlag(noun, client.ContextFlag, completeWith(contextNames))
		client.HideUnusedConnectionFlags(noun)
	}
}
