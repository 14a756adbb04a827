package operator

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/internal/nearest"
	"github.com/slim-cp/slim-cp/internal/troubleshooting"
)

// troubleshootPrefix, followed by a section's name, is the command that prints that section.
const troubleshootPrefix = "slim-cp troubleshoot "

func troubleshootCommand() *cobra.Command {
	command := verbCommand("troubleshoot [SECTION]", "Print the help of a finding, or list all sections of Troubleshooting",
		func(command *cobra.Command, args []string) error {
			if len(args) == 0 {
				return printSectionList(command)
			}
			return printSection(command, args[0])
		}, func(*cobra.Command, string) []string { return sectionNames() })
	command.Long = "Print a section of the manual's page Troubleshooting, or list all its sections. " +
		"The page is part of this program, so the command needs neither the manual nor a replica. " +
		"SECTION is the name that a finding gives after \"see:\", or its \"help\" in JSON."
	return command
}

func sectionNames() []string {
	return mapSlice(troubleshooting.Sections(), func(section troubleshooting.Section) string { return section.Name })
}

func printSectionList(command *cobra.Command) error {
	var text strings.Builder
	chapter := ""
	for _, section := range troubleshooting.Sections() {
		if section.Chapter != chapter {
			chapter = section.Chapter
			text.WriteString("\n" + chapter + ":\n")
		}
		text.WriteString("  " + section.Name + "\n")
	}
	text.WriteString("\n\"" + troubleshootPrefix + "SECTION\" prints one of these.\n")
	return writeOutput(command, strings.TrimPrefix(text.String(), "\n"), sectionNames(), sectionNames())
}

func printSection(command *cobra.Command, name string) error {
	section, ok := troubleshooting.Find(name)
	if !ok {
		hint := nearest.Hint(name, slices.Values(sectionNames()))
		return fmt.Errorf("section %.100q not found%s (%q lists all)", name, hint, strings.TrimSpace(troubleshootPrefix))
	}
	document := map[string]any{"name": section.Name, "title": section.Title, "text": sectionText(section, false)}
	return writeOutput(command, sectionText(section, paletteOf(command.OutOrStdout())), document, []string{section.Name})
}

// troubleshootCommandFor turns a finding's reference to the manual into the "slim-cp troubleshoot" command that
// prints that section. It returns the reference unchanged if this program lacks the section, as when
// the replica is newer.
func troubleshootCommandFor(help string) string {
	if section, ok := troubleshooting.Find(help); ok {
		return troubleshootPrefix + section.Name
	}
	return help
}
