package process

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDirectoryOfAGroupSharesOnlyTheNodesFiles(t *testing.T) {
	for mode, ofNode := range map[fs.FileMode]fs.FileMode{0o750: 0o640, 0o755: 0o600} {
		dir := t.TempDir()
		if err := errors.Join(os.Chmod(dir, mode), Prepare(dir, net.IPv6loopback)); err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]fs.FileMode{"ca.pem": ofNode, "node.pem": ofNode, "node.key": ofNode, "sidecar.key": 0o600} {
			info, err := os.Stat(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if info.Mode() != want {
				t.Errorf("in a directory of the mode %v, %s has %v, want %v", mode, name, info.Mode(), want)
			}
		}
	}
}

func TestKeyThatEveryUserCanReadIsRefused(t *testing.T) {
	for _, name := range []string{"node.key", "sidecar.key"} {
		dir := t.TempDir()
		key := filepath.Join(dir, name)
		if err := errors.Join(Prepare(dir, net.IPv6loopback), os.Chmod(key, 0o604)); err != nil {
			t.Fatal(err)
		}
		if _, err := loadOrMake(t.Context(), dir, net.IPv6loopback); err == nil || !strings.Contains(err.Error(), "every user can read "+key) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestDirectoryOfTheUnitIsTheDefaultAndStaysInUse(t *testing.T) {
	empty, used := t.TempDir(), t.TempDir()
	if err := Prepare(used, net.IPv6loopback); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ ofUnit, ofFile, want string }{
		{"", "own", "own"}, {empty, "own", "own"}, {empty + ":second", "", empty}, {used, "own", used},
	} {
		t.Setenv("STATE_DIRECTORY", c.ofUnit)
		if got := chooseDir(c.ofFile); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
