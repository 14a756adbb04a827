package cli

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/sidecar/process"
)

// NewSidecarCommand builds "slim-cp sidecar".
func NewSidecarCommand(version string) *cobra.Command {
	var given process.Flags
	command := &cobra.Command{
		Use:   "sidecar",
		Short: "Keep a node's links while no replica answers",
		Long: "Keep a node's links while no replica answers. The sidecar runs beside one node, keeps its stream open and passes it on to any replica. " +
			"The flags replace keys of the file.\n\nExit codes: 0 stopped, 1 did not start, 2 wrong command line, 78 its file is invalid.",
		Example: "  slim-cp sidecar --config /etc/slim/sidecar.yaml\n  slim-cp sidecar --dir ./sidecar --server http://127.0.0.1:50052,http://127.0.0.1:50062",
		Args:    cobra.NoArgs,
		RunE:    func(command *cobra.Command, _ []string) error { return runSidecar(command, given, version) },
	}
	flags := command.Flags()
	flags.StringVarP(&given.ConfigPath, configFileFlag, "c", "", "the sidecar's configuration `file`")
	flags.StringVar(&given.Server, "server", "",
		"the southbound `addresses` of the replicas, with commas between them, or one name for all; TLS unless they begin with http://")
	flags.StringVar(&given.Dir, "dir", "", "the `directory` for the certificates of node and sidecar")
	flags.StringVar(&given.Listen, "listen", "", "the loopback `address` to which the node connects (default "+process.DefaultListen+")")
	flags.StringVar(&given.Admin, "admin", "", "the `address` of probes and metrics")
	flags.BoolVar(&given.Tunnel, "tunnel", false, "dial the links of a node that has the sidecar as its proxy")
	flags.BoolVar(&given.StepAsideOnPreStop, "step-aside-at-ending", false, "answer /ending only when a hub has stepped aside; whoever reaches --admin can then move its routes")
	command.AddCommand(newSiteStatusCommand(), newStepAsideCommand())
	return command
}

func newStepAsideCommand() *cobra.Command {
	var dir string
	command := &cobra.Command{
		Use:   "step-aside",
		Short: "Wait until the messages of other groups no longer pass a hub that is about to stop",
		Long: "Wait until the messages of other groups no longer pass a hub that is about to stop. " +
			"This is the hub's graceful shutdown. Run the command on the hub's machine, before its node is stopped; " +
			"the node's systemd unit does. The command waits for up to 80 s while routes or queued messages move, and otherwise for 30 s at most. " +
			"It returns at once if no messages pass the node, or if they have no other path. " +
			"At any site it marks the stop as clean, so that the clients which do not come back count as no lost services. " +
			"The hub steps back (failback) by itself after its restart, or after two minutes without a restart.\n\n" +
			"Exit codes: 0 there is nothing more to wait for, 1 no sidecar answers or it hangs, 2 wrong command line, 4 the wait has run out.",
		Example: "  slim-cp sidecar step-aside\n  slim-cp sidecar step-aside --dir ./sidecar",
		Args:    cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			outcome, err := process.StepAside(command.Context(), dir)
			if errors.As(err, new(process.StepAsideTimeoutError)) {
				return exit.WithCode(exit.NotConverged, err)
			}
			if err == nil {
				_, err = fmt.Fprintln(command.OutOrStdout(), output.Printable(outcome))
			}
			return err
		},
	}
	command.Flags().StringVar(&dir, "dir", site.StateDir, "the `directory` with which the sidecar runs")
	return command
}

func runSidecar(command *cobra.Command, flags process.Flags, version string) error {
	// Ignore SIGHUP, since the sidecar needs no reload, and SIGPIPE, in case the log's reader exits.
	// Either would end the sidecar and cost the node its links.
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	settings, err := process.Load(command.Context(), flags, command.ErrOrStderr())
	if errors.As(err, new(process.UsageError)) {
		return exit.WithCode(exit.Usage, err)
	}
	if errors.As(err, new(process.InvalidFileError)) {
		return exit.WithCode(exit.InvalidFile, err)
	}
	if err != nil {
		return err
	}
	return settings.Run(command.Context(), version)
}

// sidecarProblems checks a sidecar's file for "config check".
func sidecarProblems(ctx context.Context, path string, text []byte) (problems []input.Problem) {
	failures, warnings := process.Check(ctx, text)
	for i, p := range slices.Concat(failures, warnings) {
		p.File, p.Warning = path, i >= len(failures)
		problems = append(problems, p)
	}
	return problems
}
