package cli

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func whoamiCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return &cobra.Command{
		Use:   "whoami",
		Short: "Show the name and the role that a replica gives you",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			me, err := c.Fetch(command, "whoami", &slimcppb.WhoAmIRequest{}, client.API.WhoAmI)
			if err != nil {
				return err
			}
			name := output.Printable(cmp.Or(me.GetName(), "anonymous"))
			text := fmt.Sprintf("Name:  %s\nRole:  %s\nProof: %s\n", name, me.GetRole(), me.GetProof())
			return printer.Message(command, text, me, me.GetName())
		},
	}
}
