package northbound_test

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/northbound"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/paste"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// printedCommand matches what an operator would copy: a command up to its closing double quote, or the end of its line.
var printedCommand = regexp.MustCompile(`slim-cp (?:[^"\\\n]|\\.)*`)

func slimCP() *cobra.Command {
	root := &cobra.Command{Use: "slim-cp"}
	root.AddCommand(cli.NewCommands(cli.Options{Dialect: cli.SlimCP})...)
	return root
}

// printedFor returns all that status, "node show" and explain print of a situation whose names have a prefix.
func printedFor(t *testing.T, s northbound.Situation, prefix, socket string) string {
	t.Helper()
	server := listen(t, s.ServeRenamed(t, prefix), socket)
	var text strings.Builder
	run := func(command []string, operands ...string) {
		arguments := append(command, "--verbose", "--server", server, "--")
		for _, operand := range operands {
			arguments = append(arguments, northbound.Renamed(prefix, operand))
		}
		root := slimCP()
		root.SetArgs(arguments)
		root.SetOut(&text)
		root.SetErr(&text)
		cli.Execute(t.Context(), root)
	}
	run([]string{"status"})
	if s.Node != "" {
		run([]string{"node", "show"}, s.Node)
	}
	if words := strings.Fields(s.Explain); len(words) > 0 {
		run([]string{"explain", words[0]}, words[1:]...)
	}
	return text.String()
}

// TestPastedRemediesKeepHostileNamesAsText gives hostile names to the groups, nodes and services of every situation.
// bash splits each printed command that has such a name, and slim-cp's own parser must then find that name as an operand.
func TestPastedRemediesKeepHostileNamesAsText(t *testing.T) {
	suite.Long(t)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	socket := filepath.Join(t.TempDir(), "api")
	prefixOf := map[string]string{} // by printed command
	timesShown := map[slimcppb.Reason]int{}
	for _, s := range northbound.Situations {
		for _, prefix := range paste.Hostile() {
			t.Run(strings.TrimSpace(code(s.Reason)+" "+s.Name), func(t *testing.T) {
				text := printedFor(t, s, prefix, socket)
				if strings.Contains(text, "["+code(s.Reason)+"]") {
					timesShown[s.Reason]++
				}
				for _, command := range printedCommand.FindAllString(text, -1) {
					if strings.Contains(command, paste.Marker) {
						prefixOf[command] = prefix
					}
				}
			})
		}
	}
	for _, s := range northbound.Situations {
		if timesShown[s.Reason] <= len(paste.Hostile())/2 { // Rules refuse some of the names.
			t.Errorf("%v was shown only %d times", s.Reason, timesShown[s.Reason])
		}
	}
	pasted := map[string]int{}
	for _, command := range slices.Sorted(maps.Keys(prefixOf)) {
		pasted[checkPasted(t, command, prefixOf[command])]++
	}
	for _, path := range []string{"slim-cp node undrain", "slim-cp node forget"} {
		if pasted[path] < len(paste.Hostile()) {
			t.Errorf("%q was printed with only %d hostile names", path, pasted[path])
		}
	}
}

// checkPasted checks that a pasted line calls one command of slim-cp, with whole names. It returns that command's path.
func checkPasted(t *testing.T, line, prefix string) string {
	t.Helper()
	calls := paste.Split(t, line)
	if len(calls) != 1 {
		t.Fatalf("%s makes the calls %q", line, calls)
	}
	command, rest, err := slimCP().Find(calls[0][1:])
	if err == nil {
		err = command.ParseFlags(rest)
	}
	if err != nil || command.ValidateArgs(command.Flags().Args()) != nil {
		t.Fatalf("slim-cp does not take %q: %v", calls[0], err)
	}
	for _, word := range calls[0] {
		if strings.Contains(word, paste.Marker) && word != northbound.Renamed(prefix, strings.ReplaceAll(word, prefix, "")) {
			t.Errorf("%s passes %q, which is no name of the fleet", line, word)
		}
	}
	return command.CommandPath()
}
