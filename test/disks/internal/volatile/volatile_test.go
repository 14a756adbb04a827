package volatile_test

import (
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/disks/internal/volatile"
)

// folder is a modelled folder that begins with the file "old".
type folder struct {
	t    *testing.T
	path string
	disk *volatile.Disk
}

func newFolder(t *testing.T) *folder {
	t.Helper()
	path, err := filepath.EvalSymlinks(t.TempDir())
	f := &folder{t: t, path: path}
	f.must(err)
	f.write("old", "before")
	f.disk, err = volatile.Open(path)
	f.must(err)
	t.Cleanup(f.disk.Close)
	return f
}

func (f *folder) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *folder) at(name string) string   { return filepath.Join(f.path, name) }
func (f *folder) write(name, text string) { f.must(os.WriteFile(f.at(name), []byte(text), 0o600)) }
func (f *folder) sync(name string)        { f.must(f.disk.Sync(f.at(name), f.at(name))) }

// afterLoss returns the content of each file that a loss of power leaves.
func (f *folder) afterLoss(model volatile.Model) map[string]string {
	f.must(f.disk.LosePower(model, rand.New(rand.NewPCG(1, 1))))
	entries, err := os.ReadDir(f.path)
	f.must(err)
	files := map[string]string{}
	for _, entry := range entries {
		content, err := os.ReadFile(f.at(entry.Name()))
		f.must(err)
		files[entry.Name()] = string(content)
	}
	return files
}

func TestModelsKeepWhatTheySay(t *testing.T) {
	for model, want := range map[volatile.Model]map[string]string{
		volatile.POSIX:   {"old": "before"},
		volatile.Journal: {"old": "before", "synced": "a"},
		volatile.Names:   {"old": "before", "renamed": "a", "unsynced": ""},
		volatile.Flushed: {"old": "after", "renamed": "a", "unsynced": "b"},
	} {
		f := newFolder(t)
		f.write("old", "after")
		f.write("synced", "a")
		f.sync("synced")
		f.must(os.Rename(f.at("synced"), f.at("renamed")))
		f.write("unsynced", "b")
		if got := f.afterLoss(model); !maps.Equal(got, want) {
			t.Errorf("%s keeps %v, want %v", model, got, want)
		}
	}
}

func TestEveryModelKeepsAnAtomicReplacement(t *testing.T) {
	for _, model := range volatile.Models {
		f := newFolder(t)
		f.write("temporary", "after")
		f.sync("temporary")
		f.must(os.Rename(f.at("temporary"), f.at("old")))
		f.sync(".")
		if got := f.afterLoss(model); !maps.Equal(got, map[string]string{"old": "after"}) {
			t.Errorf("%s keeps %v", model, got)
		}
	}
}

func TestTornFileMixesSectors(t *testing.T) {
	f := newFolder(t)
	f.write("old", strings.Repeat("a", 1<<14))
	f.sync("old")
	f.write("old", strings.Repeat("b", 1<<14))
	got := f.afterLoss(volatile.Torn)["old"]
	if a, b := strings.Count(got, "a"), strings.Count(got, "b"); a == 0 || b == 0 || a%512 != 0 || a+b != 1<<14 {
		t.Errorf("%d old and %d new bytes", a, b)
	}
}

func TestFailedSyncDropsPagesUntilTheyAreWrittenAgain(t *testing.T) {
	for want, writesAgain := range map[string]bool{"before": false, "after!": true} {
		f := newFolder(t)
		f.write("old", "after!")
		f.must(f.disk.FailSync(f.at("old")))
		if writesAgain {
			f.must(f.disk.Write(f.at("old"), 0, 6))
		}
		if dirty := f.disk.IsDirty(f.at("old"), 1); dirty != writesAgain {
			t.Errorf("written again: %v, dirty: %v", writesAgain, dirty)
		}
		f.sync("old")
		if got := f.afterLoss(volatile.Flushed)["old"]; got != want {
			t.Errorf("written again: %v, the disk has %q", writesAgain, got)
		}
	}
}

func TestFailedSyncIsForgottenWhenTheFileIsWrittenAnew(t *testing.T) {
	f := newFolder(t)
	f.write("old", "after")
	f.must(os.Chtimes(f.at("old"), time.Time{}, time.Now().Add(-time.Minute))) // The clock of files is coarse.
	f.must(f.disk.FailSync(f.at("old")))
	f.write("old", "after")
	f.sync("old")
	if got := f.afterLoss(volatile.POSIX)["old"]; got != "after" {
		t.Errorf("the disk has %q", got)
	}
}

func TestLargeFileKeepsItsSyncedWrites(t *testing.T) {
	const half = 1 << 20
	f := newFolder(t)
	text := func(middle string) string { return strings.Repeat("a", half-1) + middle + strings.Repeat("a", half) }
	f.write("old", text("aa"))
	f.sync("old")
	f.must(f.disk.Write(f.at("old"), half-1, 2))
	f.write("old", text("bb"))
	f.sync("old")
	f.write("old", text("cc"))
	if got := f.afterLoss(volatile.POSIX)["old"]; got != text("bb") {
		t.Errorf("the disk has %q among %d bytes", strings.Trim(got, "a"), len(got))
	}
}
