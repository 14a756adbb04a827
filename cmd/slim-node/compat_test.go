//go:build compat

package main

import (
	"testing"

	"github.com/slim-cp/slim-cp/test/compat"
)

func TestCompatCommands(t *testing.T) { compat.Commands(newCommand()).Keeps(t, "commands-slim-node") }
