//go:build compat

package main

import (
	"fmt"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/compat"
)

func TestCompatCommands(t *testing.T) {
	surface := compat.Commands(newRoot())
	surface.Add("slim-cp", fmt.Sprint("exit-done=", exit.Done), fmt.Sprint("exit-failed=", exit.Failed), fmt.Sprint("exit-usage=", exit.Usage),
		fmt.Sprint("exit-unknown-outcome=", exit.UnknownOutcome), fmt.Sprint("exit-not-converged=", exit.NotConverged))
	surface.Add("slim-cp serve", fmt.Sprint("exit-removed=", exitRemoved),
		fmt.Sprint("exit-store-failed=", exitStoreFailed), fmt.Sprint("exit-unknown-schema=", exitUnknownSchema))
	surface.Keeps(t, "commands-slim-cp")
}
