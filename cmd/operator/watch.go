package operator

import (
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// restShare is how many times as long as a list took a watch rests before the next one.
const restShare = 3

func (t *tree) addWatchFlag(command *cobra.Command) {
	command.Flags().BoolVarP(&t.watch, "watch", "w", false, "after the list, print what changes until Ctrl-C")
	list := command.RunE
	command.RunE = func(command *cobra.Command, args []string) error {
		if !t.watch {
			return list(command, args)
		}
		w := &listWatch{tree: t, command: command, out: command.OutOrStdout(), list: func() error { return list(command, args) }}
		return (&follower{tree: t, command: command}).follow(command.Context(), "watch", w.read)
	}
}

// listWatch repeats a list whenever the state moves. Routes, groups and segments are
// computed from many objects, so events alone could not keep them up to date.
type listWatch struct {
	tree    *tree
	command *cobra.Command
	list    func() error
	out     io.Writer
	last    *string // nil: nothing was printed yet
}

// read is a streamReader. It opens the watch before it lists, so that it misses no change,
// and returns at the first one.
func (w *listWatch) read(ctx context.Context, client slimcppb.MonitorServiceClient, opened func()) error {
	if w.tree.stale {
		ctx = staleContext(ctx)
	}
	stream, err := client.Watch(ctx, &slimcppb.WatchRequest{})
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
	sleep.For(ctx, restShare*time.Since(begun))
	err = receive(stream, func(response *slimcppb.WatchResponse) error {
		// A node's own tables also change without the log.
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

// print writes the first list. Later it writes the rows that differ, or the whole document.
func (w *listWatch) print() error {
	var output strings.Builder
	w.command.SetOut(&output)
	defer w.command.SetOut(w.out)
	if err := w.list(); err != nil {
		return err
	}
	text, last := output.String(), w.last
	w.last = new(text)
	switch {
	case last == nil:
	case text == *last:
		return nil
	case w.tree.format == formatYAML:
		text = "---\n" + text
	case w.tree.format.forPeople() && w.rows(*last) == "": // the columns have no headings yet
	case w.tree.format != formatJSON && w.tree.format != formatProtoJSON:
		text = w.rowsOnlyIn(*last, text, "- ", false) + w.rowsOnlyIn(text, *last, "+ ", true)
		if text != "" && w.tree.format.forPeople() {
			text = time.Now().UTC().Format("\n"+time.RFC3339+"\n") + text
		}
	}
	_, err := io.WriteString(w.out, text)
	return err
}

// rowsOnlyIn returns the rows of a list that another lacks. The widths of columns do not count.
func (w *listWatch) rowsOnlyIn(list, other, mark string, added bool) string {
	cells := func(row string) string { return strings.Join(strings.Fields(row), " ") }
	known := map[string]bool{}
	for row := range strings.Lines(w.rows(other)) {
		known[cells(row)] = true
	}
	var text strings.Builder
	mark = paletteOf(w.out).paint(verdictColour(added), mark)
	for row := range strings.Lines(w.rows(list)) {
		if !known[cells(row)] {
			text.WriteString(mark + strings.TrimPrefix(row, gap))
		}
	}
	return text.String()
}

// rows returns a list without what stands above the rule of its table.
func (w *listWatch) rows(list string) string {
	if w.tree.format.forPeople() {
		_, list, _ = strings.Cut(list, "--\n")
	}
	return list
}
