package cli

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

func TestSnapshotArchiveHoldsTheCompleteFiles(t *testing.T) {
	isolate(t)
	folder := t.TempDir()
	clitest.WriteFile(t, filepath.Join(folder, "scheduled.1.tmp"), "unfinished")
	clitest.WantOutcome(t, run(t, Options{}, "snapshot", "archive", folder), exit.Failed, "has no *.snapshot file")

	clitest.WriteFile(t, filepath.Join(folder, "a.snapshot"), "first")
	clitest.WriteFile(t, filepath.Join(folder, "before-restore-b.snapshot"), "second")
	if err := syscall.Mkfifo(filepath.Join(folder, "pipe.snapshot"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := run(t, Options{}, "snapshot", "archive", folder)
	archive, files := tar.NewReader(strings.NewReader(got.Stdout)), ""
	for header, err := archive.Next(); !errors.Is(err, io.EOF); header, err = archive.Next() {
		content, readErr := io.ReadAll(archive)
		if err := errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		files += header.FileInfo().Mode().String() + " " + header.Name + " " + string(content) + "\n"
	}
	if want := "-rw------- a.snapshot first\n-rw------- before-restore-b.snapshot second\n"; got.Code != exit.Done || files != want {
		t.Errorf("exit code %d and\n%swant\n%s", got.Code, files, want)
	}
}

func TestSnapshotArchiveFailsIfItsOnlyFileIsPrunedMeanwhile(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "a.snapshot")
	clitest.WriteFile(t, file, "first")
	entries, err := os.ReadDir(folder)
	if err := errors.Join(err, os.Remove(file)); err != nil {
		t.Fatal(err)
	}
	if err := archiveEntries(io.Discard, folder, entries); err == nil || !strings.Contains(err.Error(), "pruned") {
		t.Errorf("the error does not name the cause: %v", err)
	}
}
