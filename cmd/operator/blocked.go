package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
)

// abandonAfter is how long work may take to end after its context has. Only work that is blocked in
// the kernel takes longer, such as a write to a pipe that nobody reads.
const abandonAfter = 2 * time.Second

var errBlocked = errors.New("gave up waiting for a file, a pipe or a terminal")

// unlessBlocked runs work, and leaves it behind if it does not end with its context. No call can
// interrupt such work, but the process is about to end.
func unlessBlocked(ctx context.Context, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(abandonAfter):
		return fmt.Errorf("%w: %s", errBlocked, context.Cause(ctx).Error())
	}
}

// neverBlock lets a signal end a command and those below it, and a timeout that is given end the wait for
// the reader of their output. It leaves out the commands that work on a data directory.
func (t *tree) neverBlock(command *cobra.Command, offline []*cobra.Command) {
	if run := command.RunE; run != nil && !slices.Contains(offline, command) {
		command.RunE = func(command *cobra.Command, args []string) error {
			// For a command that runs until it is stopped, the timeout bounds only the first answer.
			endless := t.watch || command.Flags().Changed("follow") || command.Name() == "monitor"
			if out := command.OutOrStdout(); fileOf(out) != nil && !endless {
				command.SetOut(&impatientWriter{out: out, limited: func() (context.Context, context.CancelFunc) { return t.reading(command) }})
			}
			return unlessBlocked(command.Context(), func() error { return run(command, args) })
		}
	}
	for _, child := range command.Commands() {
		t.neverBlock(child, offline)
	}
}

// impatientWriter gives up a write that is blocked, and refuses all after it.
type impatientWriter struct {
	out     io.Writer
	limited func() (context.Context, context.CancelFunc)
	failed  error
}

func (w *impatientWriter) Unwrap() io.Writer { return w.out }

func (w *impatientWriter) Write(p []byte) (int, error) {
	if w.failed == nil {
		ctx, cancel := w.limited()
		defer cancel()
		p = slices.Clone(p) // The write may outlive this call.
		w.failed = unlessBlocked(ctx, func() error { _, err := w.out.Write(p); return err })
	}
	if w.failed != nil {
		return 0, w.failed
	}
	return len(p), nil
}
