package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
)

// abandonAfter is how long runOrAbandon waits for work to return after its context has ended. Only work
// that is blocked in the kernel takes longer, such as a write to a pipe that nobody reads.
const abandonAfter = 2 * time.Second

var errBlocked = errors.New("gave up waiting for a file, a pipe or a terminal")

// runOrAbandon runs work and returns its error. Once ctx has ended, it waits only for abandonAfter, and
// then returns errBlocked. Blocked work cannot be interrupted, so its goroutine is left behind; the
// process is about to exit.
func runOrAbandon(ctx context.Context, work func() error) error {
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

// makeInterruptible wraps a command and its subcommands so that a signal ends them even while they are
// blocked, and an explicit timeout ends a blocked write of their output. It skips the offline commands,
// which work on a data directory.
func (t *commandTree) makeInterruptible(command *cobra.Command, offline []*cobra.Command) {
	if run := command.RunE; run != nil && !slices.Contains(offline, command) {
		command.RunE = func(command *cobra.Command, args []string) error {
			// For a command that runs until it is stopped, the timeout bounds only the first answer.
			endless := t.watch || command.Flags().Changed("follow") || command.Name() == "monitor"
			if out := command.OutOrStdout(); fileOf(out) != nil && !endless {
				command.SetOut(&timeoutWriter{out: out, newContext: func() (context.Context, context.CancelFunc) { return t.fileReadContext(command) }})
			}
			return runOrAbandon(command.Context(), func() error { return run(command, args) })
		}
	}
	for _, child := range command.Commands() {
		t.makeInterruptible(child, offline)
	}
}

// timeoutWriter abandons a write that is still blocked when its context ends, and then fails all later writes.
type timeoutWriter struct {
	out        io.Writer
	newContext func() (context.Context, context.CancelFunc)
	err        error
}

func (w *timeoutWriter) Unwrap() io.Writer { return w.out }

func (w *timeoutWriter) Write(p []byte) (int, error) {
	if w.err == nil {
		ctx, cancel := w.newContext()
		defer cancel()
		p = slices.Clone(p) // The write may outlive this call.
		w.err = runOrAbandon(ctx, func() error { _, err := w.out.Write(p); return err })
	}
	if w.err != nil {
		return 0, w.err
	}
	return len(p), nil
}
