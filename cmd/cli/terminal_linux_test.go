package cli

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/telemetry/logging"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// onTerminal runs a command line on a pseudo-terminal and returns what that received.
func onTerminal(t *testing.T, options Options, line string) string {
	t.Helper()
	screen, terminal := clitest.OpenTerminal(t)
	go func() {
		defer terminal.Close()
		stderr := logging.NewWriter(terminal) // as in slim-cp
		root := &cobra.Command{Use: "slim-cp"}
		root.AddCommand(NewCommands(options)...)
		root.SetOut(terminal)
		root.SetErr(stderr)
		root.SetArgs(strings.Fields(line))
		Execute(t.Context(), root)
		_ = stderr.Close(t.Context())
	}()
	shown, _ := io.ReadAll(screen) // it ends with EIO
	return strings.ReplaceAll(string(shown), "\r\n", "\n")
}

func TestColourIsForTerminals(t *testing.T) {
	isolate(t)
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	options := Options{Server: serve(t, &stub{})}
	piped, coloured := runLine(t, options.Server, "node list", exit.Done).Stdout, onTerminal(t, options, "node list")
	clitest.WantParts(t, coloured, "\x1b[32mCONNECTED\x1b[0m", "\x1b[31mDISCONNECTED\x1b[0m")
	if regexp.MustCompile("\x1b\\[\\d+m").ReplaceAllString(coloured, "") != piped {
		t.Errorf("colours change the layout:\n%s", coloured)
	}
	clitest.WantParts(t, onTerminal(t, options, "status"), "\x1b[32mConverged")
	plain := onTerminal(t, options, "status -o json") + onTerminal(t, Options{Dialect: Slimctl, Server: options.Server}, "node list")
	t.Setenv("NO_COLOR", "1")
	if plain += onTerminal(t, options, "node list"); strings.Contains(plain, "\x1b") {
		t.Errorf("colours in %q", plain)
	}
}

// defaultFleet has the configuration of savedState, so that a restore has nothing to warn of.
type defaultFleet struct{ fleetStub }

func (*defaultFleet) GetFleetConfig(context.Context, *slimcppb.GetFleetConfigRequest) (*slimcppb.GetFleetConfigResponse, error) {
	return fleetdoc.Show(fsm.New().View()), nil
}

func TestProgressIsForTerminals(t *testing.T) {
	isolate(t)
	t.Setenv("TERM", "xterm")
	state := savedState(t)
	options := Options{Server: serve(t, &defaultFleet{fleetStub{snapshot: state, moving: 3}})}
	for _, c := range [][2]string{
		{"snapshot save s", fmt.Sprintf(`\rSaving: %d B\r +\rSaved s`, len(state))},
		{"snapshot restore s", fmt.Sprintf(`\rRestoring: %d B of %[1]d B sent\r +\rRestored s`, len(state))},
		{"node drain a/1", `\rDraining: 2 of 2 links moved\r +\r.*Node a/1 is drained`},
		{"cluster join a:1", `\rVotes in about \d+s *\r +\rcp-2 votes`},
	} {
		if shown := onTerminal(t, options, c[0]); !regexp.MustCompile(c[1]).MatchString(shown) {
			t.Errorf("%s shows %q", c[0], shown)
		}
		if got := runLine(t, options.Server, c[0], exit.Done); got.Stderr != "" {
			t.Errorf("%s writes to a pipe: %q", c[0], got.Stderr)
		}
	}
}

func TestSnapshotIsNotWrittenToATerminal(t *testing.T) {
	isolate(t)
	t.Setenv("TERM", "dumb")
	server := serve(t, &stub{snapshot: savedState(t)})
	clitest.WantParts(t, onTerminal(t, Options{}, "snapshot save - --server "+server), "Error: ", "terminal")
}

func TestOnlyATerminalGetsSentencesWrapped(t *testing.T) {
	isolate(t)
	t.Setenv("TERM", "xterm")
	const line = "config explain sessions"
	longest := func(text string) int {
		return slices.Max(xslices.Map(strings.Split(text, "\n"), utf8.RuneCountInString))
	}
	shown, piped := onTerminal(t, Options{}, line), run(t, Options{}, strings.Fields(line)...).Stdout
	if longest(shown) > output.LineWidth || longest(piped) <= output.LineWidth || !slices.Equal(strings.Fields(shown), strings.Fields(piped)) {
		t.Errorf("a terminal got\n%s\nand a pipe\n%s", shown, piped)
	}
}
