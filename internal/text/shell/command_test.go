package shell_test

import (
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/slim-cp/slim-cp/internal/text/shell"
	"github.com/slim-cp/slim-cp/test/rig/paste"
)

func TestCommandsAsPrinted(t *testing.T) {
	for _, c := range [][2]string{
		{shell.Command("slim-cp node forget %s", "hub-a/n_1.x"), "slim-cp node forget hub-a/n_1.x"},
		{shell.Command("cd %s", "my files"), "cd 'my files'"},
		{shell.Command("cd %s", ""), "cd ''"},
		{shell.Command("cd %s", "=ls"), "cd '=ls'"},
		{shell.Command("cd %s", "n$(x)"), `cd n\$'(x)'`},
		{shell.Command("cd %s", "a\nb"), `cd a$'\012'b`},
		{shell.Command("cd %s", "a\xffb"), `cd a$'\377'b`}, // The API and JSON carry only valid UTF-8.
		{shell.Command("cd %s", "a   b"), `cd 'a '' '' b'`},
		{shell.Command("scp %s/* root@%s:", "a b", "c"), "scp 'a b'/* root@c:"},
		{shell.Command("slim-cp link add %s %s --segment %s", "a", "b", "-s"), "slim-cp link add a b --segment -s"},
		{shell.Command("slim-cp link add %s %s --segment %s", "-a", "b", "s"), "slim-cp link add --segment s -- -a b"},
		{shell.Command("slim-cp link add %s %s --force", "a", "-b"), "slim-cp link add a --force -- -b"},
		{shell.Command("slim-cp group invite %s > %s.txt && ls %s", "-a", "-a", "b"), "slim-cp group invite -- -a > -a.txt && ls b"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}

func wantValueAsWord(t *testing.T, value string) {
	t.Helper()
	command := shell.Command("program --name %s last", value)
	if got, want := paste.Split(t, command), [][]string{{"program", "--name", value, "last"}}; !reflect.DeepEqual(got, want) {
		t.Errorf("%s is split into %q, want %q", command, got, want)
	}
	// The double quotes of a sentence, pasted along, make one word of the command.
	if got := paste.Split(t, `program "`+command+`"`); len(got) != 1 || len(got[0]) != 2 {
		t.Errorf("between double quotes, %s is split into %q", command, got)
	}
}

func TestHostileValuesStayText(t *testing.T) {
	for _, value := range append(paste.Hostile(), "n\n>pasted\n", "\xff\xc3'\t") {
		wantValueAsWord(t, value)
	}
}

func TestRandomValuesStayText(t *testing.T) {
	// Without a slash or a dot, no value can name a file outside the shell's folder.
	values := rapid.StringOf(rapid.RuneFrom([]rune("n0 \t\n'\"`$\\!#&;|<>(){}[]*?~=%-ü\u202e\ufffd")))
	for seed := range 100 {
		wantValueAsWord(t, values.Example(seed))
	}
}

// Scripts pass the commands of "-o json" to sh, which may know less than bash.
func TestVisibleValuesNeedNoBash(t *testing.T) {
	for _, value := range paste.Hostile() {
		if strings.Contains(value, "\u202e") {
			continue
		}
		sh := exec.CommandContext(t.Context(), "sh", "-c", shell.Command("printf '[%1s]' %s", "x"+value))
		sh.Dir = t.TempDir()
		if got, err := sh.Output(); err != nil || string(got) != "[x"+value+"]" {
			t.Errorf("sh reads %q as %q: %v", value, got, err)
		}
	}
}
