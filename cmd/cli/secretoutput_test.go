package cli

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestAFileThatGetsASecretIsMadePrivate(t *testing.T) {
	isolate(t)
	clitest.WriteFile(t, "saved/a.snapshot", "secret")
	server := serve(t, invitingStub{&stub{snapshot: savedState(t)}})
	for line, want := range map[string]fs.FileMode{
		"group invite berlin --address cp:1":         0o600,
		"group invite berlin --address cp:1 -o json": 0o600,
		"snapshot save -":                            0o600,
		"snapshot save OUTPUT":                       0o600,
		"snapshot archive saved":                     0o600,
		"snapshot save state":                        0o644,
		"segment list":                               0o644,
	} {
		file := createReadable(t)
		line = strings.ReplaceAll(line, "OUTPUT", file.Name())
		code := runInto(t, file, server, line)
		if info := must.Value(file.Stat()); code != exit.Done || info.Mode() != want || info.Size() == 0 {
			t.Errorf("%s: exit code %d, and %d bytes with the mode %v", line, code, info.Size(), info.Mode())
		}
	}
}

func TestAnotherOpenFileThatGetsASnapshotIsMadePrivate(t *testing.T) {
	isolate(t)
	file := createReadable(t)
	runLine(t, serve(t, &stub{snapshot: savedState(t)}), fmt.Sprint("snapshot save /proc/self/fd/", file.Fd()), exit.Done)
	if info := must.Value(file.Stat()); info.Mode() != 0o600 || info.Size() == 0 {
		t.Errorf("%d bytes with the mode %v", info.Size(), info.Mode())
	}
}

func TestTheConsoleMakesItsOutputPrivateBeforeItHasAnAddress(t *testing.T) {
	isolate(t)
	admin := httptest.NewUnstartedServer(http.NotFoundHandler())
	must.Succeed(t, admin.Listener.Close())
	admin.Listener = listen(t)
	admin.Start()
	defer admin.Close()
	file := createReadable(t)
	runInto(t, file, serve(t, &stub{}), "console --no-browser --admin "+admin.URL)
	if mode := must.Value(file.Stat()).Mode(); mode != 0o600 {
		t.Errorf("the mode is %v", mode)
	}
}

func TestOnlyAForcedSaveReplacesAFileThatIsNoSnapshot(t *testing.T) {
	isolate(t)
	state := savedState(t)
	server := serve(t, &stub{snapshot: state})
	clitest.WriteFile(t, "key-1", "key")
	clitest.WantParts(t, runLine(t, server, "snapshot save key-1", exit.Failed).Stderr, "key-1", "it is no snapshot", "--force")
	if got := string(must.Value(os.ReadFile("key-1"))); got != "key" {
		t.Errorf("the file has %q", got)
	}
	runLine(t, server, "snapshot save key-1 --force", exit.Done)
	if got := string(must.Value(os.ReadFile("key-1"))); got != string(state) {
		t.Errorf("the file has %q", got)
	}
}

// invitingStub is a stub that also issues invitations.
type invitingStub struct{ *stub }

func (invitingStub) Invite(ctx context.Context, request *slimcppb.InviteRequest) (*slimcppb.InviteResponse, error) {
	return inviter{}.Invite(ctx, request)
}

// createReadable returns a new file as a shell's ">" creates it under the umask 022.
func createReadable(t *testing.T) *os.File {
	t.Helper()
	file := must.Value(os.CreateTemp(t.TempDir(), ""))
	t.Cleanup(func() { _ = file.Close() })
	must.Succeed(t, file.Chmod(0o644))
	return file
}

// runInto runs a command line with its output in a file, and returns the exit code.
func runInto(t *testing.T, file *os.File, server, line string) int {
	t.Helper()
	root := &cobra.Command{Use: "slim-cp"}
	root.AddCommand(NewCommands(Options{Server: server})...)
	root.SetOut(file)
	root.SetErr(io.Discard)
	root.SetArgs(strings.Fields(line))
	return Execute(t.Context(), root)
}
