package mounts_test

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/test/disks/internal/mounts"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

var errNoMounts error

func TestMain(m *testing.M) {
	errNoMounts = mounts.Isolate()
	os.Exit(m.Run())
}

func TestFlipIsBelowTheCache(t *testing.T) {
	for fileSystem, want := range map[mounts.FileSystem]struct {
		content string
		err     error
	}{
		mounts.Ext4:  {content: "a file with a lark"},
		mounts.Btrfs: {err: syscall.EIO},
	} {
		t.Run(string(fileSystem), func(t *testing.T) {
			if err := cmp.Or(errNoMounts, fileSystem.Check()); err != nil {
				t.Skip(err)
			}
			folder := t.TempDir()
			device, err := mounts.NewDevice(fileSystem, filepath.Join(t.TempDir(), "image"), folder)
			must.Succeed(t, err)
			t.Cleanup(func() { must.Succeed(t, device.Unmount()) })
			file, other := filepath.Join(folder, "file"), filepath.Join(folder, "other")
			must.Succeed(t, os.WriteFile(file, []byte("a file with a mark"), 0o600))
			must.Succeed(t, os.WriteFile(other, []byte("another mark"), 0o600))

			must.Succeed(t, device.Flip(file, "mark"))
			if content, err := os.ReadFile(file); string(content) != "a file with a mark" {
				t.Errorf("the cache has %q, %v", content, err)
			}
			must.Succeed(t, device.Remount())
			if content, err := os.ReadFile(file); string(content) != want.content || !errors.Is(err, want.err) {
				t.Errorf("the device has %q, %v", content, err)
			}
			if content, err := os.ReadFile(other); string(content) != "another mark" {
				t.Errorf("the other file has %q, %v", content, err)
			}
		})
	}
}
