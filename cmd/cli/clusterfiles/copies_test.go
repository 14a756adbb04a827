package clusterfiles

import (
	"encoding/binary"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

func TestFilesAsToolsLeaveThemAreNoEdits(t *testing.T) {
	suite.Long(t)
	for name, alter := range map[string]func(string) string{
		"CRLF": func(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") },
		"CR": func(text string) string {
			if strings.Contains(text, "-----BEGIN ") { // PEM allows no such lines, and gets a message.
				return text
			}
			return strings.ReplaceAll(text, "\n", "\r")
		},
		"no last newline": func(text string) string { return strings.TrimSuffix(text, "\n") },
		"one more":        func(text string) string { return text + "\n" },
		"a mark":          func(text string) string { return "\ufeff" + text },
		"UTF-16": func(text string) string {
			wide, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+text)))
			return string(wide)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			generate(t, Request{Hosts: three.Hosts, Readers: []string{"bob"}})
			for file, text := range contents(t) {
				must.Succeed(t, write(file, []byte(alter(text))))
			}
			if result := generate(t, Request{}); len(result.Written)+len(result.Warnings) > 0 {
				t.Errorf("a run without a request: %+v", result)
			}
			result := generate(t, Request{Hosts: []string{"cp-4", "cp-5"}, Readers: []string{"eve"}, Renew: true})
			if result.IssuedCerts != 13 || len(result.Warnings) > 0 {
				t.Errorf("%d certificates were issued: %q", result.IssuedCerts, result.Warnings)
			}
			wantRoles(t, "admin[admin] reader[bob eve]", "cp-1")
		})
	}
}

func TestAnotherKeyUnderTheSameNameOverwritesNothing(t *testing.T) {
	withOperators(t)
	must.Succeed(t, write("key-1", keyFile("", make([]byte, encryptionKeyBytes)).content))
	wantRefusal(t, Request{}, "key-1 is another key than replicas/cp-1/key-1")
}

func TestRenewalOfNothingFails(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, Request{Hosts: three.Hosts[:1]})
	must.Succeed(t, write("replicas/cp-1/server.pem", []byte("mine")))
	must.Succeed(t, write("replicas/cp-1/cluster.key", []byte("mine")))
	if result := generate(t, Request{Renew: true}); result.IssuedCerts != 1 || result.KeptCerts != 2 {
		t.Errorf("%+v", result)
	}
	must.Succeed(t, write("operators/admin/operator.pem", []byte("mine")))
	wantRefusal(t, Request{Renew: true}, "can renew nothing")
}

// openAll gives a folder and all below it the modes of a copy.
func openAll(t *testing.T, folder string, mode fs.FileMode) {
	t.Helper()
	must.Succeed(t, fs.WalkDir(os.DirFS("."), folder, func(name string, entry fs.DirEntry, _ error) error {
		if entry.IsDir() {
			return os.Chmod(name, mode)
		}
		return os.Chmod(name, mode&^0o111)
	}))
}

func TestModesOfRenewedKeys(t *testing.T) {
	for name, test := range map[string]struct {
		root, folders fs.FileMode
		key           fs.FileMode
		warned        bool
	}{
		"a copy without modes":        {0o755, 0o755, 0o600, true},
		"a copy that a group can use": {0o750, 0o750, 0o600, true},
		"opened for containers":       {0o700, 0o755, 0o644, false},
	} {
		t.Run(name, func(t *testing.T) {
			withOperators(t)
			openAll(t, ".", test.folders)
			must.Succeed(t, os.Chmod(".", test.root))
			result := generate(t, Request{Renew: true})
			for file, want := range map[string]fs.FileMode{
				"replicas/cp-2/server.key": test.key, "operators/admin/operator.key": test.key, "replicas/cp-2/server.pem": test.folders &^ 0o111,
			} {
				if info, err := os.Stat(file); err != nil || info.Mode() != want {
					t.Errorf("%s: got %v, %v, want %v", file, info.Mode(), err, want)
				}
			}
			// The keys of the three CAs and four copies of the encryption key were not written.
			if warned := strings.Contains(warningsOf(result), "(7 in all): close . with chmod 700"); warned != test.warned {
				t.Errorf("the warnings are %q", result.Warnings)
			}
		})
	}
}

func TestProposedKeyThatAGroupCanReadGetsAWarning(t *testing.T) {
	withOperators(t)
	const proposed = "replicas/cp-1/server.key.new"
	must.Succeed(t, write(proposed, []byte("PRIVATE KEY")))
	for name, mode := range map[string]fs.FileMode{".": 0o750, "replicas": 0o750, "replicas/cp-1": 0o750, proposed: 0o640} {
		must.Succeed(t, os.Chmod(name, mode))
	}
	wantTexts(t, warningsOf(generate(t, Request{})), "other users can read "+proposed)
}

func TestGitTakesNoKey(t *testing.T) {
	t.Chdir(t.TempDir())
	must.Succeed(t, write(".gitignore", []byte("mine")))
	generate(t, Request{Hosts: three.Hosts, Readers: []string{"bob"}})
	for _, name := range []string{"key-1.retired", "hub.invitation", "state.snapshot", "mine"} {
		must.Succeed(t, write(name, []byte("PRIVATE KEY")))
	}
	git := exec.CommandContext(t.Context(), "sh", "-c", "git init -q && git add . && git ls-files")
	git.Env = []string{"PATH=" + os.Getenv("PATH")}
	listed, err := git.Output()
	must.Succeed(t, err)
	all, staged := contents(t), strings.Fields(string(listed))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		secret := strings.Contains(all[name], "PRIVATE KEY") || path.Base(name) == "key-1"
		if !strings.HasPrefix(name, ".git/") && slices.Contains(staged, name) == secret {
			t.Errorf("%s: staged is %t", name, secret)
		}
	}
}

// Whoever keeps an older directory in git on purpose would lose each new key without a word.
func TestExistingDirectoryGetsNoIgnoreFile(t *testing.T) {
	withOperators(t)
	must.Succeed(t, os.Remove(".gitignore"))
	if written := generate(t, Request{Renew: true}).Written; slices.Contains(written, ".gitignore") {
		t.Errorf("it wrote %q", written)
	}
}
