package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func logLevels() []string { return []string{"trace", "debug", "info", "warn", "error"} }

func checkLevel(level string) error {
	if !slices.Contains(logLevels(), level) {
		return exit.UsageErrorf("level %q: accepted are %s", level, strings.Join(logLevels(), ", "))
	}
	return nil
}

func logLevelCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	request := &slimcppb.LogLevelRequest{}
	command := &cobra.Command{
		Use:   "log-level [LEVEL]",
		Short: "Show or set the log level of a replica",
		Long: "Show or set the log level of a replica: trace, debug, info, warn or error. " +
			"A restart or SIGHUP brings back the level of the configuration file.",
		Args:      cobra.MaximumNArgs(1),
		ValidArgs: logLevels(),
		RunE: func(command *cobra.Command, args []string) error {
			if len(args) > 0 {
				request.Level = args[0]
				if err := checkLevel(request.Level); err != nil {
					return err
				}
				c.ExpectChange()
			}
			answer, err := c.Fetch(command, "log level", request, client.API.LogLevel)
			if err != nil {
				return err
			}
			text := fmt.Sprintf("Replica '%s' logs at level %s\n", answer.GetReplica(), answer.GetLevel())
			return printer.Message(command, text, withChanged(c, answer), answer.GetLevel())
		},
	}
	command.Flags().StringVar(&request.Replica, "replica", "", "this member instead of the replica asked")
	cmdline.CompleteFlag(command, "replica", completeWith(replicaNames(c)))
	return command
}
