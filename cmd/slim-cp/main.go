// Command slim-cp is the control plane. "serve" runs a replica, and the other commands set up, query
// and change a cluster.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/grpclog"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/manual"
	"github.com/slim-cp/slim-cp/cmd/cli/upstreamclaim"
	"github.com/slim-cp/slim-cp/internal/telemetry/logging"
)

// flushTimeout bounds how long the program waits at exit for its buffered output to be read.
const flushTimeout = time.Second

const summary = "A highly available control plane for SLIM"

// firstSteps are the commands of the guides, in the order in which a new user needs them.
const firstSteps = `  slim-cp dev                                                 # try a simulated fleet here
  slim-cp config generate cp-1 cp-2 cp-3 --hubs hub-a,hub-b   # write the files of a cluster
  slim-cp group invite berlin > berlin.invitation             # invite a site
  slim-cp group join berlin.invitation                        # at the site: write its files
  slim-cp status                                              # check the fleet`

const exitCodes = `Exit codes: 0 done, 1 failed or no answer, 2 wrong command line,
3 a change may or may not have been made, or is not complete, 4 a check has failed.
The help of serve, status, ping, explain, node drain and cluster status has the details.`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// Buffer standard error, so that a stalled reader blocks neither the work nor the exit. Libraries
	// with their own loggers use the same writer.
	stderr := logging.NewWriter(os.Stderr)
	log.SetOutput(stderr)
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, stderr))
	root := newRoot()
	root.SetErr(stderr)
	code := cli.Execute(ctx, root)
	stop()
	flushAndClose(stderr)
	os.Exit(code)
}

// flushAndClose writes out a buffered writer and closes it. Output that is not read within flushTimeout
// is lost, and there is nowhere to report that.
func flushAndClose(w *logging.Writer) {
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	_ = w.Close(ctx)
}

func newRoot() *cobra.Command {
	var file string
	root := &cobra.Command{
		Use:     "slim-cp",
		Short:   summary,
		Long:    summary + ".\n\n" + exitCodes,
		Example: firstSteps,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return cmd.Help()
			}
			return serve(cmd.Context(), file, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	// For compatibility with upstream's control plane, which has no subcommands, "-c FILE" alone runs a replica.
	root.Flags().StringVarP(&file, "config", "c", "", "serve with this configuration file")
	root.AddCommand(newServe(), cli.NewSidecarCommand(versionText()), newDev(), newImport(), manual.NewCommand(), upstreamclaim.NewCommand())
	root.AddCommand(cli.NewCommands(cli.Options{
		Dialect: cli.SlimCP,
		Offline: []*cobra.Command{newRecover(), newDiscardSetAside()},
	})...)
	cli.AddVersion(root, versionText())
	addHelpGroups(root)
	endHelpWithExitCodes(root)
	return root
}

// endHelpWithExitCodes moves the exit codes to the end of the root's help, so that its first screen
// shows the examples. They stay in the root's description, which cobra would print first, since the man
// page and the reference take them from there.
func endHelpWithExitCodes(root *cobra.Command) {
	usual := root.HelpFunc()
	root.SetHelpFunc(func(command *cobra.Command, args []string) {
		if command != root {
			usual(command, args)
			return
		}
		fmt.Fprintf(root.OutOrStdout(), "%s.\n\n%s\n%s\n", summary, root.UsageString(), exitCodes)
	})
}

// addHelpGroups arranges the subcommands in the help under headings by task, like the README's table of
// documentation pages.
func addHelpGroups(root *cobra.Command) {
	for _, group := range [][2]string{
		{"Start", "dev config group serve"},
		{"Sites and tenants", "invitation eviction node sidecar topology link segment"},
		{"Find out whether messages arrive", "status console ping explain troubleshoot events name route connection"},
		{"Run the cluster", "cluster snapshot context whoami audit monitor log-level debug import"},
	} {
		root.AddGroup(&cobra.Group{ID: group[0], Title: group[0] + ":"})
		for _, command := range root.Commands() {
			if slices.Contains(strings.Fields(group[1]), command.Name()) {
				command.GroupID = group[0]
			}
		}
	}
}

func newServe() *cobra.Command {
	var file string
	command := &cobra.Command{
		Use:   "serve",
		Short: "Run a replica until SIGTERM",
		Long: "Run a replica until SIGTERM. Without --config the file ./config.yaml is used if it exists, " +
			"and the defaults if not.\n\n" +
			"Exit codes: 0 stopped, 1 did not start or failed, 2 wrong command line, 10 removed from the cluster, " +
			"11 the disk failed or its data is damaged, 12 the log needs a newer version, " +
			`13 left the cluster by "cluster leave", 78 the configuration file is invalid.`,
		Example: "  slim-cp serve --config /etc/slim-cp/slim-cp.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return serve(cmd.Context(), file, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	command.Flags().StringVarP(&file, "config", "c", "", "configuration file")
	return command
}
