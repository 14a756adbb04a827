package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/text/nearest"
	"github.com/slim-cp/slim-cp/internal/text/shell"
	"github.com/slim-cp/slim-cp/northbound/troubleshooting"
)

func troubleshootCommand() *cobra.Command {
	command := verbCommand("troubleshoot [SECTION|REASON|ALERT|URL|WORD...]", "Print the help of a finding or an alert, or list all sections of Troubleshooting",
		func(command *cobra.Command, args []string) error {
			if len(args) == 0 {
				return printSectionList(command, troubleshooting.Sections())
			}
			return printHelpFor(command, strings.Join(args, " "))
		}, func(*cobra.Command, string) []string { return helpTopics() })
	command.Args = cobra.ArbitraryArgs
	command.Long = "Print a section of the manual's page Troubleshooting, or list all its sections. " +
		"The page is part of this program, so the command needs neither the manual nor a replica.\n\n" +
		"SECTION is the name that a finding gives after \"see:\", or its \"help\" in JSON. " +
		"REASON is a finding's code, ALERT is an alert's name, and URL is its runbook. " +
		"Other words are searched in the titles, and then in the text. If several sections have them all, the command lists those."
	return command
}

func sectionNames(sections []troubleshooting.Section) []string {
	return xslices.Map(sections, func(section troubleshooting.Section) string { return section.Name })
}

// helpTopics returns the names of all sections, reasons and alerts.
func helpTopics() []string {
	codes := xslices.Map(troubleshooting.Codes(), func(code troubleshooting.Code) string { return code.Name })
	return append(sectionNames(troubleshooting.Sections()), codes...)
}

func printSectionList(command *cobra.Command, sections []troubleshooting.Section) error {
	var text strings.Builder
	chapter := ""
	for _, section := range sections {
		if section.Chapter != chapter {
			chapter = section.Chapter
			text.WriteString("\n" + chapter + ":\n")
		}
		text.WriteString("  " + section.Name + "\n")
	}
	text.WriteString("\n\"slim-cp troubleshoot SECTION\" prints one of these.\n")
	return output.Write(command, strings.TrimPrefix(text.String(), "\n"), sectionNames(sections), sectionNames(sections))
}

// printHelpFor prints the section that a query leads to, or lists the sections if there are several. A
// reason's meaning comes first, since its section need not name it.
func printHelpFor(command *cobra.Command, query string) error {
	found := troubleshooting.Search(query)
	if len(found) == 0 {
		hint := nearest.Hint(query, slices.Values(helpTopics()))
		return fmt.Errorf(`section %.100q not found%s ("slim-cp troubleshoot" lists all)`, query, hint)
	}
	if len(found) > 1 {
		return printSectionList(command, found)
	}
	section := found[0]
	text := sectionText(section, output.PaletteOf(command.OutOrStdout()))
	if code, _ := troubleshooting.FindCode(query); code.Meaning != "" {
		text = strings.Join(output.Wrap(code.Name+": "+code.Meaning, output.LineWidth, output.ContinuationIndent), "\n") + "\n\n" + text
	}
	document := map[string]any{"name": section.Name, "title": section.Title, "text": sectionText(section, false)}
	return output.Write(command, text, document, []string{section.Name})
}

// troubleshootCommandFor turns a finding's reference to the manual into the "slim-cp troubleshoot" command that
// prints that section. It returns the reference unchanged if this program lacks the section, as when
// the replica is newer.
func troubleshootCommandFor(help string) string {
	if section, ok := troubleshooting.Find(help); ok {
		return shell.Command("slim-cp troubleshoot %s", section.Name)
	}
	return help
}
