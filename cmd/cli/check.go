package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// These commands change the topology or the secrets, and so go through the replica's check. So do "topology apply"
// and "snapshot restore", whose dry runs say more.
var (
	refusableCommands = []string{"link remove", "segment remove", "group add", "group remove", "group forget", "node forget"}
	// neverRefusedCommands only add something, or are urgent and can be undone.
	neverRefusedCommands = []string{"link add", "segment add", "group invite", "group evict", "node evict"}
)

// addChecks gives the checked commands of a noun their flags, and makes them print their effects.
func addChecks(noun *cobra.Command, c *client.Client, printer *output.Printer) {
	for _, verb := range noun.Commands() {
		path := noun.Name() + " " + verb.Name()
		check := &client.Check{IsNeverRefused: slices.Contains(neverRefusedCommands, path)}
		dryRunUsage := "only print what the command would do"
		if slices.Contains(refusableCommands, path) {
			verb.Flags().BoolVar(&check.Force, "force", false, forceUsage(path))
			dryRunUsage += "; exit code 1 if that needs --force"
		} else if !check.IsNeverRefused {
			continue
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

func forceUsage(path string) string {
	if path == "group add" {
		return "also end a secret that nodes use, and so their sessions and links, or bring back one that has been ended"
	}
	return "also if that parts groups that the command does not name"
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
	document := map[string]any{"changed": check.Answer.GetChanged(), "effects": append([]any{}, xslices.Map(effects, documentOfEffect)...)}
	if err := printer.Message(command, output.Indented(heading, effectLines(effects)), document); err != nil {
		return err
	}
	if !check.Force && slices.ContainsFunc(effects, (*slimcppb.Effect).GetNeedsForce) {
		return errors.New("the command needs --force")
	}
	return nil
}

func effectLines(effects []*slimcppb.Effect) []string {
	return xslices.Map(effects, func(effect *slimcppb.Effect) string {
		if effect.GetNeedsForce() {
			return "only with --force: " + effect.GetText()
		}
		return effect.GetText()
	})
}

func documentOfEffect(effect *slimcppb.Effect) any { return output.DocumentOf(effect) }
