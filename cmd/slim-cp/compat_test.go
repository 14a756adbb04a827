//go:build compat

package main

import (
	"fmt"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/test/compat"
)

func TestCompatCommands(t *testing.T) {
	surface := compat.Commands(newRoot())
	surface.Add("slim-cp", fmt.Sprint("exit-done=", cli.ExitDone), fmt.Sprint("exit-failed=", cli.ExitFailed), fmt.Sprint("exit-usage=", cli.ExitUsage),
		fmt.Sprint("exit-unknown-outcome=", cli.ExitUnknownOutcome), fmt.Sprint("exit-not-converged=", cli.ExitNotConverged))
	surface.Add("slim-cp serve", fmt.Sprint("exit-removed=", exitRemoved),
		fmt.Sprint("exit-store-failed=", exitStoreFailed), fmt.Sprint("exit-unknown-schema=", exitUnknownSchema))
	surface.Keeps(t, "commands-slim-cp")
}
