package cli

import (
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// watchDelayFactor throttles a watch: after each list, it waits this many times as long as the list took.
const watchDelayFactor = 3

const watchFlag = "watch"

// addWatchFlag gives a list command the flag --watch, which repeats its RunE.
func (l *lister) addWatchFlag(command *cobra.Command) {
	command.Flags().BoolVarP(&l.options.Watched, watchFlag, "w", false, "after the list, print what changes until Ctrl-C")
	list := command.RunE
	command.RunE = func(command *cobra.Command, args []string) error {
		runList := func() error { return list(command, args) }
		if !l.options.Watched {
			return runList()
		}
		w := &listWatch{format: l.printer.Format, command: command, out: command.OutOrStdout(), runList: runList}
		return l.client.NewFollower(command).Follow(command.Context(), "watch", w.read)
	}
}

// listWatch repeats a list command whenever the state changes. Routes, groups and segments are computed
// from many objects, so events alone could not keep them up to date.
type listWatch struct {
	format     output.Format
	command    *cobra.Command
	runList    func() error
	out        io.Writer
	lastOutput *string // nil until the first list is printed
}

// read waits for one change of the state. It opens the watch stream, prints the list, and returns at
// the first change. Opening the stream before listing ensures that no change is missed.
func (w *listWatch) read(ctx context.Context, api slimcppb.MonitorServiceClient, opened func()) error {
	if client.WantsStale(w.command) {
		ctx = client.StaleContext(ctx)
	}
	stream, err := api.Watch(ctx, &slimcppb.WatchRequest{})
	if err != nil {
		return err
	}
	start, err := stream.Recv()
	if err != nil {
		return err
	}
	begun := time.Now()
	if err := w.print(); err != nil {
		return err
	}
	opened()
	sleep.For(ctx, watchDelayFactor*time.Since(begun))
	err = client.Receive(stream, func(response *slimcppb.WatchResponse) error {
		// With --node-id, list again at every response, since a node's own tables also change without a
		// new log index.
		if response.GetIndex() != start.GetIndex() || w.command.Flags().Changed(nodeIDFlag) {
			return io.EOF
		}
		return nil
	})
	if status.Code(err) == codes.OutOfRange {
		return nil
	}
	return err
}

// print runs the list, and prints it whole the first time. Later it prints the rows that differ, or the
// whole JSON or YAML document if that has changed.
func (w *listWatch) print() error {
	var printed strings.Builder
	w.command.SetOut(&printed)
	defer w.command.SetOut(w.out)
	if err := w.runList(); err != nil {
		return err
	}
	text, last := printed.String(), w.lastOutput
	w.lastOutput = new(text)
	switch {
	case last == nil:
	case text == *last:
		return nil
	case w.format == output.YAML:
		text = "---\n" + text
	case w.format.IsHumanReadable() && w.rows(*last) == "": // The last list was empty, so print the whole table with its column names.
	case w.format != output.JSON && w.format != output.ProtoJSON:
		text = w.rowsOnlyIn(*last, text, "- ", false) + w.rowsOnlyIn(text, *last, "+ ", true)
		if text != "" && w.format.IsHumanReadable() {
			text = time.Now().UTC().Format("\n"+time.RFC3339+"\n") + text
		}
	}
	_, err := io.WriteString(w.out, text)
	return err
}

// rowsOnlyIn returns the rows of list that other lacks, each with the prefix. Differences in padding are ignored.
func (w *listWatch) rowsOnlyIn(list, other, prefix string, added bool) string {
	cells := func(row string) string { return strings.Join(strings.Fields(row), " ") }
	known := map[string]bool{}
	for row := range strings.Lines(w.rows(other)) {
		known[cells(row)] = true
	}
	var text strings.Builder
	prefix = output.PaletteOf(w.out).Paint(output.VerdictColour(added), prefix)
	for row := range strings.Lines(w.rows(list)) {
		if !known[cells(row)] {
			text.WriteString(prefix + strings.TrimPrefix(row, output.CellGap))
		}
	}
	return text.String()
}

// rows returns the rows of a printed list, without the heading, column names and rule of a table.
func (w *listWatch) rows(list string) string {
	if w.format.IsHumanReadable() {
		_, list, _ = strings.Cut(list, "--\n")
	}
	return list
}
