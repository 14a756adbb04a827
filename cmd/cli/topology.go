package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// topologyApply is "topology apply".
type topologyApply struct {
	client                  *client.Client
	printer                 *output.Printer
	file                    string
	force, dryRun, exitCode bool
	ifIndex                 uint64
}

func topologyCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	a := &topologyApply{client: c, printer: printer}
	apply := &cobra.Command{
		Use:   "apply FILE",
		Short: "Activate the fleet configuration of a file",
		Long: "Activate the fleet configuration of a file, for all replicas and without a restart: " +
			"topology, rules for names, enforced connection settings, registration authentication, limits and the timers of sessions. " +
			"What the file leaves out falls back to its default. The rest of a replica's file is checked and not used.\n\n" +
			"It first prints each key that will change, and the effects. Without --force it refuses a file that would part groups in use, " +
			"make their path too long, refuse a running name, end a secret that a node uses, " +
			"leave a group that has nodes without a secret, or take a hub in use out of an enforced guard.trusted; " +
			"one whose enforced guard trusts no group that has a node; " +
			"one that lacks the topology, the authentication, the rules or the guard that the fleet has; " +
			"and a new rule that evidently matches nothing.\n\n" +
			"In a fleet with sidecars or invitations, new segments that keep groups apart need the section guard, also with --force.",
		RunE: func(command *cobra.Command, _ []string) error {
			if a.exitCode && !a.dryRun {
				return exit.UsageErrorf("--exit-code needs --dry-run")
			}
			return a.run(command)
		},
	}
	addFileArgument(apply, &a.file)
	apply.Flags().BoolVar(&a.force, "force", false,
		"also apply a file that parts groups, refuses running names, or lacks a protecting section")
	apply.Flags().BoolVar(&a.dryRun, "dry-run", false, "only print what would change; exit code 1 if that needs --force")
	apply.Flags().BoolVar(&a.exitCode, "exit-code", false, "with --dry-run: exit code 4 if anything would change")
	apply.Flags().Uint64Var(&a.ifIndex, "if-index", 0,
		"refuse unless the active configuration is still of this `index`, which \"topology show -o json\" prints")
	show := &cobra.Command{
		Use:   "show",
		Short: "Print the active fleet configuration as a file",
		Long: "Print the active fleet configuration as a file that \"topology apply\" takes unchanged. " +
			"Each secret appears as the word keep. Links that commands manage appear as comments.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return showTopology(c, printer, command) },
	}
	client.AddStaleFlag(show)
	return nounCommand(&cobra.Command{Use: "topology", Short: "The fleet configuration as a file: topology, rules for names, limits"}, apply, show)
}

func showTopology(c *client.Client, printer *output.Printer, command *cobra.Command) error {
	answer, err := c.Fetch(command, "show the fleet configuration", &slimcppb.GetFleetConfigRequest{}, client.API.GetFleetConfig)
	if err != nil {
		return err
	}
	segments := slices.Concat(answer.GetConfig().GetTopology().GetSegments(), answer.GetCommandSegments())
	return output.Print(command, answer.GetFile(), printer.Format.Document(answer), xslices.Map(segments, (*slimcppb.Segment).GetName)...)
}

// changeLines describes what a new fleet configuration would change: a line for each key that differs,
// followed by the consequences.
func changeLines(preview *slimcppb.PreviewFleetConfigResponse) []string {
	if len(preview.GetKeys()) == 0 {
		return preview.GetChanges()
	}
	consequences := xslices.Filter(preview.GetChanges(), func(line string) bool { return !slices.Contains(preview.GetSummaries(), line) })
	return append(xslices.Map(preview.GetKeys(), fleetdoc.FormatChange), consequences...)
}

func (a *topologyApply) run(command *cobra.Command) error {
	ctx, cancel := a.client.FileReadContext(command)
	defer cancel()
	settings, err := config.LoadForApply(ctx, a.file)
	if err != nil {
		return err
	}
	output.Warn(command, settings.Warnings...)
	wanted := settings.Fleet()
	if wanted.GetNames() == nil && settings.Names.Rules != nil { // "rules: []" deletes the last rule in so many words.
		wanted.Names = &slimcppb.NameRules{}
	}
	if command.Flags().Changed("if-index") { // Check --if-index in the client too, since a dry run ignores it.
		active, err := a.client.Fetch(command, "show the fleet configuration", &slimcppb.GetFleetConfigRequest{}, client.API.GetFleetConfig)
		if err != nil {
			return err
		} else if active.GetIndex() != a.ifIndex {
			return fmt.Errorf(`--if-index %d: the active fleet configuration is of index %d: `+
				`read it again with "topology show -o json", and repeat your change`, a.ifIndex, active.GetIndex())
		}
	}
	preview, err := a.preview(command, wanted)
	if err != nil || a.dryRun {
		return err
	}
	if changes := changeLines(preview); a.printer.Format.IsHumanReadable() && len(changes) > 0 {
		fmt.Fprint(command.OutOrStdout(), a.printer.DisplayText(command.OutOrStdout(), output.Indented("Fleet configuration changes:", changes)))
	}
	a.client.CheckChanges(&client.Check{Force: a.force, IsOptional: !preview.GetChanged()})
	request := &slimcppb.ApplyFleetConfigRequest{Config: wanted, Force: a.force, IfIndex: a.ifIndex}
	answer, err := a.client.Submit(command, "apply "+a.file, request, client.API.ApplyFleetConfig)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Fleet configuration applied at index %d\n", answer.GetIndex())
	if !answer.GetChanged() {
		text = "Fleet configuration is already active\n"
	}
	return cmp.Or(a.printer.Message(command, text, withChanged(a.client, answer), a.file), exit.IfHubsMissed(answer.GetMissedBy()))
}

// preview fetches what a fleet configuration would change, and prints it in a dry run.
func (a *topologyApply) preview(command *cobra.Command, wanted *slimcppb.FleetConfig) (*slimcppb.PreviewFleetConfigResponse, error) {
	request := &slimcppb.PreviewFleetConfigRequest{Config: wanted}
	answer, isChecked, err := a.client.FetchChecked(command, "compare "+a.file, request, client.API.PreviewFleetConfig)
	if err == nil && answer.GetChanged() && !isChecked && !a.force {
		return nil, fmt.Errorf("compare %s: %s", a.file, status.Convert(client.ErrNoCheck).Message())
	}
	output.Warn(command, answer.GetWarnings()...)
	if err != nil || !a.dryRun {
		return answer, err
	}
	text := "Fleet configuration is already active\n"
	if answer.GetChanged() {
		compared := a.printer.OnlyWide(" (compared at log index %d)", answer.GetIndex())
		text = output.Indented("Fleet configuration would change"+compared+":", changeLines(answer))
	}
	if err := a.printer.Message(command, text, answer, a.file); err != nil {
		return nil, err
	}
	if losses := answer.GetLosses(); len(losses) > 0 && !a.force {
		err = fmt.Errorf("%s needs --force: %s", a.file, strings.Join(losses, "; "))
	}
	if a.exitCode && answer.GetChanged() {
		err = exit.WithCode(exit.NotConverged, cmp.Or(err, errors.New("the file differs from the active fleet configuration")))
	}
	return answer, err
}
