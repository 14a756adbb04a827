// Command slimctl queries and changes the state of a control plane, with the commands, flags and tables
// of the upstream tool of that name.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/manual"
)

// version is stamped by the build (-ldflags "-X main.version=...").
var version string

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := cli.Execute(ctx, newRoot())
	stop()
	os.Exit(code)
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:     "slimctl",
		Short:   "Ask and change a SLIM control plane",
		Example: "  slimctl controller node list --server cp-1:50051",
	}
	controller := &cobra.Command{
		Use:     "controller",
		Aliases: []string{"c", "ctrl"},
		Short:   "Talk to the control plane",
	}
	controller.AddCommand(cli.NewCommands(cli.Options{
		Dialect:         cli.Slimctl,
		ConnectionFlags: root.PersistentFlags(),
	})...)
	root.AddCommand(controller, cli.NewConfigCommand(), manual.NewCommand())
	cli.AddVersion(root, cli.Version(version))
	return root
}
