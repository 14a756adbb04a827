// Command slimctl queries and changes the state of a control plane, with the commands, flags and tables
// of the upstream tool of that name.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/manual"
	"github.com/slim-cp/slim-cp/cmd/operator"
)

// version is stamped by the build (-ldflags "-X main.version=...").
var version string

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := operator.Execute(ctx, newRoot())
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
	controller.AddCommand(operator.NewCommands(operator.Options{
		Dialect:         operator.Slimctl,
		ConnectionFlags: root.PersistentFlags(),
	})...)
	root.AddCommand(controller, operator.NewConfigCommand(), manual.NewCommand())
	operator.AddVersion(root, operator.Version(version))
	return root
}
