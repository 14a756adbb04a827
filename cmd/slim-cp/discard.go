package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

// installedFile is a replica's configuration file under the systemd unit, and in the chart's pods.
const installedFile = "/etc/slim-cp/slim-cp.yaml"

// newDiscardSetAside makes the command that deletes the folders of a replica's repairs. The image has no
// other program that could.
func newDiscardSetAside() *cobra.Command {
	var file string
	var force bool
	command := &cobra.Command{
		Use:   "discard-set-aside",
		Short: "Delete the files that a replica has set aside when it repaired itself",
		Long: "Delete the folders set-aside-TIME in the data directory that a replica's configuration file names. " +
			"Run it on the replica's machine or in its pod, while the replica runs or not. That ends the warning and the alert. " +
			"It deletes nothing before the replica has joined its cluster again, or if a folder has the files of another cluster.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			settings, err := loadConfig(command.Context(), file)
			if err != nil {
				return err
			}
			if settings.Cluster == nil {
				return errors.New(file + ": no cluster section: a lone replica sets no files aside")
			}
			deleted, err := cluster.DiscardSetAside(settings.Cluster.DataDir, force)
			if errors.Is(err, cluster.ErrStillNeeded) {
				return fmt.Errorf("%w; --force deletes it all the same", err)
			}
			if err != nil {
				return err
			}
			text := "Nothing is set aside in " + settings.Cluster.DataDir + "\n"
			if len(deleted) > 0 {
				text = "Deleted " + strings.Join(deleted, "\nDeleted ") + "\n"
			}
			return output.Print(command, text, map[string]any{"changed": len(deleted) > 0, "deleted": append([]string{}, deleted...)}, deleted...)
		},
	}
	command.Flags().StringVarP(&file, "config", "c", installedFile, "configuration `file` of the replica")
	command.Flags().BoolVar(&force, "force", false, "also delete a folder that may still be needed")
	return command
}
