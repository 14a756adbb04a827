package client

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/dev/devsocket"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// ExpectChange marks the command as one that changes state. The user is then told if a dev cluster gets the
// change, and must choose if two clusters could. Submit does so by itself.
func (c *Client) ExpectChange() { c.expectsChange = true }

// isChange reports whether the command's next call changes state. That of a dry run does not.
func (c *Client) isChange(command *cobra.Command) bool {
	isDryRun, _ := command.Flags().GetBool("dry-run") // It is false for a command without that flag.
	return c.expectsChange && !isDryRun
}

// checkOneCluster returns an error if a command without settings could mean a dev cluster as well as this
// machine's replica. local is the result of tryLocalSocket for the default endpoint.
func checkOneCluster(ctx context.Context, local Endpoint) error {
	clusters := devsocket.Find(ctx)
	if len(clusters) == 0 {
		return nil
	}
	replica := local.Address
	switch {
	case local.deniedLocalSocket: // The user may have forgotten sudo.
		replica = "unix://" + LocalSocket
	case slices.Contains(clusters[0].Servers(), replica), local.isDefault && tryPort(ctx, replica) != nil:
		return nil
	}
	return exit.UsageErrorf("this machine has a replica and a dev cluster, and nothing says which to change: "+
		"add %s for the replica, or %s for the dev cluster, or set %s", shell.Command("--server %s", replica),
		shell.Command("--server %s", strings.Join(clusters[0].Servers(), ",")), SlimCP.EnvVariable(ServerFlag))
}
