package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// checkedCommands change the topology or the secrets, and so go through the replica's check. So do "topology apply"
// and "snapshot restore", whose dry runs say more.
var checkedCommands = map[string]struct {
	// forceUsage describes --force. It is empty for a command whose effects never need it.
	forceUsage string
	isOptional bool // see client.Check
}{
	"link add":       {"also if that makes a path too long", true},
	"link remove":    {partingUsage, false},
	"segment add":    {"", true},
	"segment remove": {partingUsage, false},
	"group add":      {"also end a secret that nodes use, and so their sessions and links, or bring back one that has been ended", false},
	"group remove":   {partingUsage, false},
	"group forget":   {partingUsage, false},
	"group invite":   {"", true},
	"group evict":    {"", true},
	"node evict":     {"", true},
	"node forget":    {partingUsage, false},
}

const partingUsage = "also if that parts groups that the command does not name"

// addChecks gives the checked commands of a noun their flags, and makes them print their effects.
func addChecks(noun *cobra.Command, c *client.Client, printer *output.Printer) {
	for _, verb := range noun.Commands() {
		how, isChecked := checkedCommands[noun.Name()+" "+verb.Name()]
		if !isChecked {
			continue
		}
		check, dryRunUsage := &client.Check{IsOptional: how.isOptional}, "only print what the command would do"
		if how.forceUsage != "" {
			verb.Flags().BoolVar(&check.Force, "force", false, how.forceUsage)
			dryRunUsage += "; exit code 1 if that needs --force"
		}
		verb.Flags().BoolVar(&check.DryRun, "dry-run", false, dryRunUsage)
		run := verb.RunE
		verb.RunE = func(command *cobra.Command, args []string) error {
			c.CheckChanges(check)
			err := run(command, args)
			if errors.Is(err, client.ErrDryRun) {
				return printDryRun(printer, command, check)
			}
			if lines := effectLines(c.Effects()); len(lines) > 0 && printer.Format.IsHumanReadable() {
				fmt.Fprint(command.OutOrStdout(), printer.DisplayText(command.OutOrStdout(), output.Indented("Effects:", lines)))
			}
			return err
		}
	}
}

// printDryRun prints what a command would do, and fails if the command would be refused.
func printDryRun(printer *output.Printer, command *cobra.Command, check *client.Check) error {
	effects := check.Answer.GetEffects()
	heading := "Nothing was changed. The command would have these effects:"
	switch {
	case !check.Answer.GetChanged():
		heading = "Nothing was changed. The state is as asked already."
	case len(effects) == 0:
		heading = "Nothing was changed. The command would cut nobody off, and weaken nothing."
	}
	document := map[string]any{"changed": check.Answer.GetChanged(), "effects": effectDocuments(effects)}
	if err := printer.Message(command, output.Indented(heading, effectLines(effects)), document); err != nil {
		return err
	}
	if !check.Force && slices.ContainsFunc(effects, (*slimcppb.Effect).GetNeedsForce) {
		return errors.New("the command needs --force")
	}
	return nil
}

func effectLines(effects []*slimcppb.Effect) []string {
	return xslices.Map(effects, fleetdoc.FormatEffect)
}

// effectDocuments returns a list that is empty, and not null, if there are no effects.
func effectDocuments(effects []*slimcppb.Effect) []any {
	documents := []any{}
	for _, effect := range effects {
		documents = append(documents, output.DocumentOf(effect))
	}
	return documents
}
