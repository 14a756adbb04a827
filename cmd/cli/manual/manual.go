package manual

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"
)

// NewCommand returns the hidden command "manual", for builds and packagers.
func NewCommand() *cobra.Command {
	var folder string
	command := &cobra.Command{
		Use:    "manual",
		Short:  "Print the reference of all commands as Markdown",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			if folder != "" {
				return writeManPages(command.Root(), folder)
			}
			_, err := io.WriteString(command.OutOrStdout(), markdown(command.Root()))
			return err
		},
	}
	command.Flags().StringVar(&folder, "man", "", "write man pages into this existing `directory` instead")
	return command
}

// Commands returns a command and, recursively, all subcommands that its help shows.
func Commands(command *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{command}
	for _, child := range command.Commands() {
		if child.IsAvailableCommand() {
			all = append(all, Commands(child)...)
		}
	}
	return all
}

// HoldsOthers reports whether a command is only a parent of subcommands: it has subcommands, and is the
// root or does nothing itself. The usage line of such a command has no flags.
func HoldsOthers(command *cobra.Command) bool {
	return command.HasSubCommands() && (!command.HasParent() || !command.Runnable() || command.DisableFlagsInUseLine)
}

func writeManPages(root *cobra.Command, folder string) error {
	for _, command := range Commands(root) {
		command.DisableAutoGenTag = true
	}
	header := &doc.GenManHeader{Section: "1", Source: root.Name() + " " + root.Version, Manual: "slim-cp manual"}
	if err := doc.GenManTree(root, header, folder); err != nil {
		return fmt.Errorf("write man pages: %w", err)
	}
	return nil
}

// markdown returns the reference of all commands as one page. cobra's own generator would write a page
// for each command, and repeat the connection flags on each.
func markdown(root *cobra.Command) string {
	commands := Commands(root)
	common := commonFlags(commands)
	var page strings.Builder
	fmt.Fprintf(&page, "# %s reference\n\n<!-- \"make docs\" writes this page from the help texts. -->\n\n| Command | Purpose |\n|---|---|\n", root.Name())
	for _, command := range commands {
		if path := command.CommandPath(); !HoldsOthers(command) {
			fmt.Fprintf(&page, "| [%s](#%s) | %s |\n", path, strings.ReplaceAll(path, " ", "-"), command.Short)
		}
	}
	page.WriteString("\n## Common flags\n" + codeBlock(common.FlagUsages()))
	for _, command := range commands {
		writeSection(&page, command, common)
	}
	return page.String()
}

func writeSection(page *strings.Builder, command *cobra.Command, common *pflag.FlagSet) {
	fmt.Fprintf(page, "\n## %s\n\n%s\n", command.CommandPath(), strings.TrimSpace(cmp.Or(command.Long, command.Short+".")))
	if len(command.Aliases) > 0 {
		fmt.Fprintf(page, "\nAliases: `%s`.\n", strings.Join(command.Aliases, "`, `"))
	}
	if HoldsOthers(command) {
		return
	}
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	var shared []string
	visitFlags(command, func(flag *pflag.Flag) {
		if same := common.Lookup(flag.Name); same != nil && same.Usage == flag.Usage {
			shared = append(shared, "`--"+flag.Name+"`")
		} else {
			own.AddFlag(flag)
		}
	})
	page.WriteString(codeBlock(command.UseLine() + "\n" + own.FlagUsages()))
	count := 0
	common.VisitAll(func(*pflag.Flag) { count++ })
	if len(shared) == count {
		shared = []string{"all"}
	}
	if len(shared) > 0 {
		fmt.Fprintf(page, "\n[Common flags](#common-flags): %s.\n", strings.Join(shared, ", "))
	}
	page.WriteString("\nExamples:\n" + codeBlock(command.Example))
}

// commonFlags returns the flags that most commands have.
func commonFlags(commands []*cobra.Command) *pflag.FlagSet {
	common := pflag.NewFlagSet("", pflag.ContinueOnError)
	uses := map[[2]string]int{}
	for _, command := range commands {
		visitFlags(command, func(flag *pflag.Flag) {
			key := [2]string{flag.Name, flag.Usage}
			if uses[key]++; uses[key] == len(commands)/2+1 {
				common.AddFlag(flag)
			}
		})
	}
	return common
}

func visitFlags(command *cobra.Command, visit func(*pflag.Flag)) {
	for _, flags := range []*pflag.FlagSet{command.LocalFlags(), command.InheritedFlags()} {
		flags.VisitAll(func(flag *pflag.Flag) {
			if !flag.Hidden {
				visit(flag)
			}
		})
	}
}

func codeBlock(text string) string { return "\n```text\n" + strings.TrimRight(text, "\n") + "\n```\n" }
