package cli

import (
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/blocking"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

// makeInterruptible wraps a command and its subcommands so that a signal ends them even while they are
// blocked, and an explicit timeout ends a blocked write of their output. It skips the offline commands,
// which work on a data directory.
func makeInterruptible(command *cobra.Command, c *client.Client, offline []*cobra.Command) {
	if run := command.RunE; run != nil && !slices.Contains(offline, command) {
		command.RunE = func(command *cobra.Command, args []string) error {
			// For a command that runs until it is stopped, the timeout bounds only the first answer.
			watched, _ := command.Flags().GetBool(watchFlag) // It is false for a command without that flag.
			endless := watched || command.Flags().Changed("follow") || command.Name() == "monitor"
			if out := command.OutOrStdout(); output.FileOf(out) != nil && !endless {
				newContext := func() (context.Context, context.CancelFunc) { return c.FileReadContext(command) }
				command.SetOut(&timeoutWriter{out: out, newContext: newContext})
			}
			return blocking.RunOrAbandon(command.Context(), func() error { return run(command, args) })
		}
	}
	for _, child := range command.Commands() {
		makeInterruptible(child, c, offline)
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
		w.err = blocking.RunOrAbandon(ctx, func() error { _, err := w.out.Write(p); return err })
	}
	if w.err != nil {
		return 0, w.err
	}
	return len(p), nil
}
