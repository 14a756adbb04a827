package datadir

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// withBindMount runs a function in a mount namespace in which a path is a mount of its own, with some flags.
func withBindMount(t *testing.T, path string, flags uintptr, run func()) {
	t.Helper()
	mounted := make(chan error)
	go func() {
		runtime.LockOSThread() // The thread ends with the goroutine, and the namespace with the thread.
		err := syscall.Unshare(syscall.CLONE_NEWNS)
		if err == nil {
			err = syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, "")
		}
		if err == nil {
			err = errors.Join(syscall.Mount(path, path, "", syscall.MS_BIND, ""), syscall.Mount("", path, "", syscall.MS_BIND|syscall.MS_REMOUNT|flags, ""))
		}
		if err == nil {
			run()
			err = syscall.Unmount(path, syscall.MNT_DETACH)
		}
		mounted <- err
	}()
	if err := <-mounted; errors.Is(err, syscall.EPERM) {
		t.Skip("a mount needs root")
	} else if err != nil {
		t.Fatal(err)
	}
}

func TestARepairThatCouldNotMoveAFileDoesNotBegin(t *testing.T) {
	for _, name := range []string{snapshotsDir, raftlog.FileName, identityFile} {
		dir, _ := filled(t, t.TempDir(), 1)
		var running, stopped, interrupted error
		withBindMount(t, dir.root.path(name), 0, func() {
			running = errors.Join(dir.CheckMayRepair(), dir.Close())
			_, stopped = LockDamaged(dir.root.String(), "a")
			root := &openedDir{dirPath: dir.root.dirPath}
			interrupted = errors.Join(root.open(), root.writeChecked(repairFile, Repair{Folder: asidePrefix + "1"}), root.finishRepair(), root.close())
		})
		for _, err := range []error{running, stopped, interrupted} {
			if !strings.Contains(fmt.Sprint(err), name+" is a mount point") || !dir.root.exists(raftlog.FileName) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

func TestARepairDoesNotBeginOnAVolumeThatTakesNoWrite(t *testing.T) {
	dir, _ := filled(t, t.TempDir(), 1)
	must.Succeed(t, dir.CheckMayRepair())
	var err error
	if withBindMount(t, dir.root.String(), syscall.MS_RDONLY, func() { err = dir.CheckMayRepair() }); !errors.Is(err, syscall.EROFS) {
		t.Errorf("the check ends with %v", err)
	}
}

func TestDiscardEmptiesNoMountedFolder(t *testing.T) {
	dir, folder := repaired(t, "x")
	var err error
	if withBindMount(t, folder, 0, func() { _, err = DiscardSetAside(dir.root.String(), true) }); err == nil || !dirPath(folder).exists(raftlog.FileName) {
		t.Errorf("it ends with %v", err)
	}
}
