package join

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/userfile"
	"github.com/slim-cp/slim-cp/cmd/cli/site"
)

// NewConfigureCommand builds "slim-cp group configure". newContext is as for NewCommand.
func NewConfigureCommand(newContext func(*cobra.Command) (context.Context, context.CancelFunc)) *cobra.Command {
	j := groupJoin{isReconfigured: true}
	var unset []string
	command := &cobra.Command{
		Use:   "configure",
		Short: "Change the settings of a site that has joined, with the secret that it has",
		Long: "Change the settings of a site that has joined, with the secret that it has. " +
			"The command rewrites the site's files, and needs neither an invitation nor the cluster. " +
			`It takes the flags of "group join", and keeps those of earlier runs unless you give other values, or name them in --unset. ` +
			"The group, its secret, the replicas' addresses and the CAs stay as the files have them.\n\n" +
			"It changes nothing and exits with 1 if a file was edited by hand. Restart the site afterwards.",
		Args:        cobra.NoArgs,
		Annotations: map[string]string{client.OwnAddressAnnotation: ""},
		RunE: func(command *cobra.Command, _ []string) error {
			ctx, cancel := newContext(command)
			defer cancel()
			j.settings = command.LocalNonPersistentFlags()
			if err := j.configure(ctx, unset); err != nil {
				return err
			}
			if !j.changed {
				return j.print(command, "has these settings already")
			}
			return j.print(command, "has new settings")
		},
	}
	flags := command.Flags()
	flags.StringVar(&j.Dir, "dir", "slim-site", "the `directory` with the site's files")
	flags.BoolVar(&j.force, "force", false, "replace files that were edited, keeping NAME.old")
	flags.StringSliceVar(&unset, "unset", nil, "`flags` of earlier runs that get their defaults again, such as external-endpoint")
	cmdline.CompleteFlag(command, "unset", cobra.NoFileCompletions)
	j.defineSettings(command)
	return command
}

func (j *groupJoin) configure(ctx context.Context, unset []string) error {
	const dirHint = `give the --dir that "group join" had, such as ` + site.ServiceDir
	if _, err := os.Stat(j.Dir); err != nil {
		return fmt.Errorf("%w (%s)", err, dirHint)
	}
	unlock, err := userfile.LockFolderOf(ctx, filepath.Join(j.Dir, site.DraftPrefix))
	if err != nil {
		return err
	}
	defer unlock()
	if err := j.keepFlagsExcept(ctx, unset); err != nil {
		return err
	}
	if err := j.LoadMembership(ctx); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w (%s)", err, dirHint)
	} else if err != nil {
		return fmt.Errorf("read the site's files in %s: %w", j.Dir, err)
	}
	if slices.Contains(unset, "link-ca-file") {
		j.LinkAuthorities = j.Authorities
	}
	if err := j.checkSettings(ctx); err != nil && len(j.keptFlags) > 0 {
		return fmt.Errorf("%w (kept from earlier runs: %s; --unset drops them)", err, strings.Join(j.keptFlags, ", "))
	} else if err != nil {
		return err
	}
	if err := j.checkKeepsSettings(ctx); err != nil {
		return err
	}
	if err := j.writeSiteFiles(); err != nil || !j.keptEdits {
		return err
	}
	return errors.New(j.editedText())
}

// keepFlagsExcept gives each flag that this run lacks its recorded value, unless unset names it.
func (j *groupJoin) keepFlagsExcept(ctx context.Context, unset []string) (err error) {
	if j.earlier, err = site.ReadFlags(ctx, j.Dir); err != nil {
		return err
	}
	for i, name := range unset {
		unset[i] = strings.TrimPrefix(name, "--")
		if unset[i] != tunnelSetting && j.settings.Lookup(unset[i]) == nil || slices.Contains(flagsOfOneRun, unset[i]) {
			return exit.UsageErrorf("--unset %.80q: accepted are the flags of a site's settings; earlier runs have set: %s",
				name, strings.Join(slices.Sorted(maps.Keys(j.earlier)), ", "))
		}
		delete(j.earlier, unset[i])
	}
	return j.takeOverEarlierFlags()
}

// restartCommands returns what puts new settings into effect, given the commands that start the site.
func (j *groupJoin) restartCommands(heading string, start []string) (_ string, commands []string) {
	switch {
	case j.Kubernetes:
		return heading, start
	case j.Service != nil:
		return "Restart the site, as root:", j.ServiceRestartCommands()
	}
	return "Stop the site's programs, and start them again:", start
}
