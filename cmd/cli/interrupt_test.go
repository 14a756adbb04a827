package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/blocking"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// heldFile is a file whose reader takes nothing until the channel is closed.
type heldFile chan struct{}

func (heldFile) Unwrap() io.Writer { return os.Stdout }

func (f heldFile) Write(p []byte) (int, error) {
	<-f
	return len(p), nil
}

func TestWhichCommandsGiveUpABlockedWrite(t *testing.T) {
	isolate(t)
	for name, c := range map[string]struct {
		watch, signal, offline bool
		want                   error
	}{
		"the timeout ends a command":                     {want: blocking.ErrBlocked},
		"a watch waits for its pager":                    {watch: true},
		"a signal ends a watch":                          {watch: true, signal: true, want: blocking.ErrBlocked},
		"work on a data directory is not left half done": {offline: true, signal: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, signal := context.WithCancel(t.Context())
			defer signal()
			out, command := make(heldFile), &cobra.Command{RunE: func(command *cobra.Command, _ []string) error {
				_, err := io.WriteString(command.OutOrStdout(), "text")
				return err
			}}
			command.SetOut(out)
			command.SetContext(ctx)
			var offline []*cobra.Command
			if c.offline {
				offline = append(offline, command)
			}
			caller := client.New(client.SlimCP, client.DefaultServer)
			caller.AddFlags(command.Flags())
			must.Succeed(t, command.Flags().Set(client.TimeoutFlag, "1s"))
			command.Flags().Bool(watchFlag, c.watch, "")
			makeInterruptible(command, caller, offline)
			if c.signal {
				signal()
			}
			time.AfterFunc(time.Minute, func() { close(out) })
			if err := command.RunE(command, nil); !errors.Is(err, c.want) {
				t.Errorf("%s: %v", name, err)
			}
			<-out
		})
	}
}
