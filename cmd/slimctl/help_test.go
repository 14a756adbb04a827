package main

import (
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/help"
)

func TestEveryHelpHasExamples(t *testing.T) { help.Program(newRoot).CheckExamples(t) }
func TestDocsAreCurrent(t *testing.T) {
	help.Program(newRoot).CheckPage(t, "../../docs/cli/slimctl.md")
}
func TestManPages(t *testing.T) { help.Program(newRoot).CheckManPages(t) }
