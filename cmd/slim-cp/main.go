// Command slim-cp is the control plane: "serve" runs a replica, the other
// commands ask one.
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

	"github.com/slim-cp/slim-cp/cmd/manual"
	"github.com/slim-cp/slim-cp/cmd/operator"
	"github.com/slim-cp/slim-cp/logging"
)

// flushTimeout bounds how long the end waits for the reader of what is said last.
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
	// No line may hold up the work, nor the end, for want of a reader: those of the
	// libraries that have loggers of their own neither.
	stderr := logging.NewWriter(os.Stderr)
	log.SetOutput(stderr)
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, stderr))
	root := newRoot()
	root.SetErr(stderr)
	code := operator.Execute(ctx, root)
	stop()
	flush(stderr)
	os.Exit(code)
}

// flush ends a writer. What its reader does not take in time is lost: there is nobody
// to be told.
func flush(w *logging.Writer) {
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
	// The older control plane had no sub-commands: "-c FILE" alone serves.
	root.Flags().StringVarP(&file, "config", "c", "", "serve with this configuration file")
	root.AddCommand(newServe(), operator.NewSidecarCommand(versionText()), newDev(), newImport(), manual.NewCommand())
	root.AddCommand(operator.NewCommands(operator.Options{
		Dialect: operator.SlimCP,
		Offline: []*cobra.Command{newRecover()},
	})...)
	operator.AddVersion(root, versionText())
	groupCommands(root)
	endHelpWithExitCodes(root)
	return root
}

// endHelpWithExitCodes lets the first screen begin with the examples. The man page and the
// reference take the exit codes from the root's description, where cobra would print them first.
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

// groupCommands sorts the help by task, as the README sorts the pages.
func groupCommands(root *cobra.Command) {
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
			"Exit codes: 0 stopped, 1 did not start or failed, 2 wrong command line, 10 removed from the cluster, 11 the disk failed or its data is damaged, 12 the log needs a newer version.",
		Example: "  slim-cp serve --config /etc/slim-cp/slim-cp.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return serve(cmd.Context(), file, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	command.Flags().StringVarP(&file, "config", "c", "", "configuration file")
	return command
}
