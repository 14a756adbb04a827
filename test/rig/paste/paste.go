package paste

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// Marker is in each hostile value. It is also the file that such a value creates if a shell runs it.
const Marker = "pasted"

// Hostile returns values that a shell or a program would take for more than text. Each is a valid name of a group or node.
func Hostile() []string {
	return []string{
		"n$(>pasted)", "n`>pasted`", "n;>pasted;", "n'$(>pasted)'", `n"$(>pasted)"`, `n\';>pasted;\`, "two  words pasted", "--pasted",
		"~pasted*{a,b}#!!", "%s%d%!pasted", "pasted\u202e\u00a0\ufe0fü", "n, pasted]: {",
		strings.Repeat("n", 230) + "';>pasted;'",
	}
}

// prelude makes bash write the words of each program's call to file descriptor 3: each word ends with a zero
// byte, and the call with a byte 1 in place of a word.
const prelude = `PATH=$PWD/nothing
command_not_found_handle() { printf '%s\0' "$@" $'\1' >&3; }
cd() { command_not_found_handle cd "$@"; }
`

// Split returns the words of each call of a program that a command line makes. The test fails if the line is
// malformed, or runs the text of a hostile value.
func Split(t testing.TB, line string) (calls [][]string) {
	t.Helper()
	folder := t.TempDir()
	record := must.Value(os.Create(filepath.Join(t.TempDir(), "calls")))
	defer record.Close()
	var complaints bytes.Buffer
	bash := exec.CommandContext(t.Context(), "bash", "--norc", "-c", prelude+line+"\nwait")
	bash.Dir, bash.Env, bash.Stderr, bash.ExtraFiles = folder, []string{"HOME=" + folder}, &complaints, []*os.File{record}
	if err := bash.Run(); err != nil || complaints.Len() > 0 {
		t.Errorf("bash does not take %s: %v: %s", line, err, &complaints)
	}
	if _, err := os.Stat(filepath.Join(folder, Marker)); err == nil {
		t.Errorf("bash runs a value's text in %s", line)
	}
	for call := range strings.SplitSeq(string(must.Value(os.ReadFile(record.Name()))), "\x00\x01\x00") {
		if call != "" {
			calls = append(calls, strings.Split(call, "\x00"))
		}
	}
	return calls
}
