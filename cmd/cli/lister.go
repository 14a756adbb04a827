package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

// lister has the flags of one list command, and prints the list as they say. A flag that the command does not
// define keeps its zero value.
type lister struct {
	client  *client.Client
	printer *output.Printer
	options output.ListOptions // --sort and --watch
	group   groupFilter
	verbose verboseFlag
}

func newLister(c *client.Client, printer *output.Printer) *lister {
	return &lister{client: c, printer: printer}
}

// stateCommand makes a "list" command of slim-cp that reads the replicated state, with --watch and --stale.
func (l *lister) stateCommand(short string, run func(*cobra.Command) error) *cobra.Command {
	command := listCommand(short, run)
	l.addWatchFlag(command)
	client.AddStaleFlag(command)
	return command
}

func (l *lister) addGroupFlag(command *cobra.Command, usage string) {
	l.group.define(command, l.client, usage)
}

func (l *lister) addSortFlag(command *cobra.Command, list output.Listing) {
	usage := "sort by this `column`, with a leading - in descending order: " + strings.Join(list.SortKeys(), ", ")
	command.Flags().StringVar(&l.options.SortBy, output.SortFlag, "", usage)
	cmdline.CompleteFlag(command, output.SortFlag, cobra.FixedCompletions(list.SortKeys(), cobra.ShellCompDirectiveNoFileComp))
}

// withRow returns a row's entry with the row's other fields as further keys. A table needs only the entry.
func (l *lister) withRow(entry, row proto.Message) any {
	if l.printer.Format.IsHumanReadable() {
		return entry
	}
	return output.ExtendByRow(entry, row)
}

// wordsCell returns a cell with the first few words, or in verbose output with all.
func (l *lister) wordsCell(words []string, none string) string {
	return output.WordsCell(words, none, l.verbose.isOn(l.printer))
}

// print writes a listing in the chosen order and format.
func (l *lister) print(command *cobra.Command, list output.Listing) error {
	writer, err := l.printer.NewListWriter(command, list, l.options)
	if err != nil {
		return err
	}
	return l.finish(command, writer, list)
}

// finish writes the items of writer, with the heading and the footer of list. It fails if the list is empty
// because --group names an unknown group.
func (l *lister) finish(command *cobra.Command, writer *output.ListWriter, list output.Listing) error {
	if writer.IsEmpty() && !l.options.Watched { // With --watch, the group may appear later.
		if err := l.group.check(command, l.client); err != nil {
			return err
		}
	}
	return writer.Finish(command, list)
}
