package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/config/fleetconfig"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// topologyApply are the flags of "topology apply".
type topologyApply struct {
	file                    string
	force, dryRun, exitCode bool
	ifIndex                 uint64
}

func (t *tree) topologyCommand() *cobra.Command {
	var flags topologyApply
	apply := &cobra.Command{
		Use:   "apply FILE",
		Short: "Activate the fleet configuration of a file",
		Long: "Activate the fleet configuration of a file, for all replicas and without a restart: " +
			"topology, rules for names, enforced connection settings, registration authentication, limits and the timers of sessions. " +
			"What the file leaves out falls back to its default. The rest of a replica's file is checked and not used.\n\n" +
			"It prints each key that will change first. Without --force it refuses a file that would turn off the authentication of a group with nodes, " +
			"remove the whole topology, remove ten links or more and more than half of them, drop all rules for names or the guard, " +
			"separate groups by a guard whose trusted groups have no node, or refuse more than half of the announcements.",
		RunE: func(command *cobra.Command, _ []string) error {
			if flags.exitCode && !flags.dryRun {
				return usageErrorf("--exit-code needs --dry-run")
			}
			return t.applyTopology(command, flags)
		},
	}
	takeFile(apply, &flags.file)
	apply.Flags().BoolVar(&flags.force, "force", false, "also turn off authentication, remove the topology, most links or all rules, and refuse most announcements")
	apply.Flags().BoolVar(&flags.dryRun, "dry-run", false, "only print what would change; exit code 1 if that needs --force")
	apply.Flags().BoolVar(&flags.exitCode, "exit-code", false, "with --dry-run: exit code 4 if anything would change")
	apply.Flags().Uint64Var(&flags.ifIndex, "if-index", 0, "refuse unless the active configuration is still of this `index`, which \"topology show -o json\" prints")
	show := &cobra.Command{
		Use:   "show",
		Short: "Print the active fleet configuration as a file",
		Long: "Print the active fleet configuration as a file that \"topology apply\" takes unchanged. " +
			"Each secret appears as the word keep. Links that commands manage appear as comments.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return t.showTopology(command) },
	}
	t.addStaleFlag(show)
	return nounCommand(&cobra.Command{Use: "topology", Short: "The fleet configuration as a file: topology, rules for names, limits"}, apply, show)
}

func (t *tree) showTopology(command *cobra.Command) error {
	answer, err := fetch(t, command, "show the fleet configuration", &slimcppb.GetFleetConfigRequest{}, client.GetFleetConfig)
	if err != nil {
		return err
	}
	segments := slices.Concat(answer.GetConfig().GetTopology().GetSegments(), answer.GetCommandSegments())
	return Print(command, answer.GetFile(), t.format.document(answer), mapped(segments, (*slimcppb.Segment).GetName)...)
}

// changeLines are the keys that differ, and then what follows from them.
func changeLines(preview *slimcppb.PreviewFleetConfigResponse) []string {
	lines := mapped(preview.GetKeys(), fleetdoc.Line)
	return append(lines, keep(preview.GetChanges(), func(line string) bool {
		return len(lines) == 0 || !strings.HasPrefix(line, "changed: ") && !strings.HasPrefix(line, "registration_auth: ") // The keys say that already.
	})...)
}

func (t *tree) applyTopology(command *cobra.Command, flags topologyApply) error {
	ctx, cancel := t.reading(command)
	defer cancel()
	wanted, warnings, err := fleetconfig.FromLoaded(config.LoadNotBlank(ctx, flags.file))
	if err != nil {
		return err
	}
	warn(command, warnings...)
	if command.Flags().Changed("if-index") { // A dry run, and an older replica, would not look at it.
		active, err := fetch(t, command, "show the fleet configuration", &slimcppb.GetFleetConfigRequest{}, client.GetFleetConfig)
		if err != nil {
			return err
		} else if active.GetIndex() != flags.ifIndex {
			return fmt.Errorf(`--if-index %d: the active fleet configuration is of index %d: read it again with "topology show -o json", and repeat your change`, flags.ifIndex, active.GetIndex())
		}
	}
	preview, err := t.previewTopology(command, flags, wanted)
	if err != nil || flags.dryRun {
		return err
	}
	if changes := changeLines(preview); t.format.forPeople() && len(changes) > 0 {
		fmt.Fprint(command.OutOrStdout(), t.report(command.OutOrStdout(), indented("Fleet configuration changes:", changes)))
	}
	answer, err := submit(t, command, "apply "+flags.file, &slimcppb.ApplyFleetConfigRequest{Config: wanted, Force: flags.force, IfIndex: flags.ifIndex},
		knowing(wanted, client.ApplyFleetConfig))
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Fleet configuration applied at index %d\n", answer.GetIndex())
	if !answer.GetChanged() {
		text = "Fleet configuration is already active\n"
	}
	return t.printMessage(command, text, answer, flags.file)
}

// previewTopology asks what a fleet configuration would change. For a dry run it
// prints the answer. An older replica cannot tell.
func (t *tree) previewTopology(command *cobra.Command, flags topologyApply, wanted *slimcppb.FleetConfig) (*slimcppb.PreviewFleetConfigResponse, error) {
	answer, err := fetch(t, command, "compare "+flags.file, &slimcppb.PreviewFleetConfigRequest{Config: wanted},
		knowing(wanted, client.PreviewFleetConfig))
	if status.Code(err) == codes.Unimplemented && !flags.dryRun {
		return answer, nil
	}
	warn(command, answer.GetWarnings()...)
	if err != nil || !flags.dryRun {
		return answer, err
	}
	text := "Fleet configuration is already active\n"
	if answer.GetChanged() {
		text = indented("Fleet configuration would change"+t.onlyWide(" (compared at log index %d)", answer.GetIndex())+":", changeLines(answer))
	}
	if err := t.printMessage(command, text, answer, flags.file); err != nil {
		return nil, err
	}
	if losses := answer.GetLosses(); len(losses) > 0 && !flags.force {
		err = fmt.Errorf("%s needs --force: %s", flags.file, strings.Join(losses, "; "))
	}
	if flags.exitCode && answer.GetChanged() {
		err = &exitError{ExitNotConverged, cmp.Or(err, errors.New("the file differs from the active fleet configuration"))}
	}
	return answer, err
}

// knowing keeps a configuration from a replica that would drop some of its keys without a word.
// A replica that knows the keys refuses those that the cluster's schema does not allow.
func knowing[Request, Response any](wanted *slimcppb.FleetConfig, call method[Request, Response]) method[Request, Response] {
	schema, key := fsm.FleetSchema(wanted)
	if schema < fsm.WitnessSchema {
		return call
	}
	need := needCurrent
	if schema >= fsm.GuardSchema {
		need = needGuard
	}
	return func(c client, ctx context.Context, request *Request, options ...grpc.CallOption) (*Response, error) {
		if err := need(ctx, c, "a file with "+key+": upgrade it first"); err != nil {
			return nil, err
		}
		return call(c, ctx, request, options...)
	}
}
