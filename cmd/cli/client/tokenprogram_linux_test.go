package client

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// The test runs itself at a terminal, with a file on its standard input.
func TestLoginProgramAsksAtTheTerminal(t *testing.T) {
	const inside = "OPERATOR_TEST_AT_TERMINAL"
	if os.Getenv(inside) != "" {
		if got, err := new(tokenProgram).authorization(t.Context(), "read answer; echo $answer"); got != "Bearer typed" {
			t.Errorf("got %q, %v", got, err)
		}
		return
	}
	screen, terminal := clitest.OpenTerminal(t)
	defer terminal.Close()
	fmt.Fprintln(screen, "typed")
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=1m")
	child.Env, child.Stdin, child.ExtraFiles = append(os.Environ(), inside+"=1"), strings.NewReader("piped\n"), []*os.File{terminal}
	child.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true, Ctty: 3}
	if output, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, output)
	}
}
