package syncs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

// fileVariable makes this binary the program whose calls are intercepted, and names that program's file.
const fileVariable = "SYNCS_TEST_FILE"

func TestMain(m *testing.M) {
	if path := os.Getenv(fileVariable); path != "" {
		useFile(path)
		return
	}
	os.Exit(m.Run())
}

// useFile makes one call of each kind, and prints the results.
func useFile(path string) {
	file, err := os.Create(path)
	if err == nil {
		_, err = file.WriteAt([]byte("abc"), 5)
	}
	if err == nil {
		_, err = file.WriteString("more than 8 bytes")
	}
	folder := must.Value(os.OpenRoot(filepath.Dir(path))) // Its calls have a relative path.
	fmt.Println(err, file.Sync(), os.Rename(path, path+".new"), folder.Remove("file.new"))
}

// run runs useFile as the child of a shell, and returns its output.
func run(t *testing.T, kinds syncs.Kind, hook syncs.Hook) string {
	t.Helper()
	syncs.Require(t)
	_, stdout, stderr := process.Run(t, process.Spec{
		Name: "program", Path: "/bin/sh", Args: []string{"-c", `"$0"; exit`, os.Args[0]},
		Env: []string{fileVariable + "=" + filepath.Join(t.TempDir(), "file")}, Starter: syncs.Starter(kinds, hook),
	}, time.Minute)
	return stdout + stderr
}

func TestHookSeesTheChosenCalls(t *testing.T) {
	for kinds, want := range map[syncs.Kind][]string{
		syncs.Sync:               {"sync file 0+0"},
		syncs.Sync | syncs.Write: {"write file 0+0", "sync file 0+0"},
		syncs.Sync | syncs.WriteAt | syncs.Rename | syncs.Remove: {"write file 5+3", "sync file 0+0", "rename file 0+0", "removal file.new 0+0"},
	} {
		var mu sync.Mutex
		var seen []string
		output := run(t, kinds, func(call syncs.Call) syncs.Answer {
			mu.Lock()
			defer mu.Unlock()
			if filepath.IsAbs(call.Path) { // The program's output goes to a pipe.
				seen = append(seen, fmt.Sprintf("%v %s %d+%d", call.Kind, filepath.Base(call.Path), call.Offset, call.Bytes))
			}
			return syncs.Answer{}
		})
		mu.Lock()
		if !slices.Equal(slices.Compact(seen), want) || !strings.HasPrefix(output, "<nil> <nil> <nil> <nil>") {
			t.Errorf("the hook saw %q, want %q; the program says %s", seen, want, output)
		}
		mu.Unlock()
	}
}

func TestHookFailsASync(t *testing.T) {
	output := run(t, syncs.Sync, func(syncs.Call) syncs.Answer { return syncs.Answer{Errno: syscall.EIO} })
	if !strings.Contains(output, syscall.EIO.Error()) {
		t.Errorf("the program says %s", output)
	}
}

func TestHookSkipsACall(t *testing.T) {
	output := run(t, syncs.Rename, func(syncs.Call) syncs.Answer { return syncs.Answer{Skip: true} })
	if !strings.HasPrefix(output, "<nil> <nil> <nil> remove") {
		t.Errorf("the renamed file should be missing, and the program says %s", output)
	}
}

func TestHookDelaysASync(t *testing.T) {
	const delay = 200 * time.Millisecond
	calledAt := make(chan time.Time, 1)
	run(t, syncs.Sync, func(syncs.Call) syncs.Answer {
		select {
		case calledAt <- time.Now():
		default:
		}
		return syncs.Answer{Delay: delay}
	})
	if len(calledAt) == 0 {
		t.Fatal("the hook saw no sync")
	}
	if took := time.Since(<-calledAt); took < delay {
		t.Errorf("the program ended %v after its sync began", took)
	}
}
