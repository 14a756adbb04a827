//go:build compat

package main

import (
	"fmt"
	"testing"

	"github.com/slim-cp/slim-cp/test/compat"
)

func TestCompatCommands(t *testing.T) {
	surface := compat.Commands(newRoot())
	// The other exit codes are exported constants of package operator.
	surface.Add("slim-cp serve", fmt.Sprint("exit-removed=", exitRemoved),
		fmt.Sprint("exit-store-failed=", exitStoreFailed), fmt.Sprint("exit-unknown-schema=", exitUnknownSchema))
	surface.Keeps(t, "commands-slim-cp")
}
