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
		if err := errors.Join(os.Chmod(dir, mode), PrepareCertificates(dir, net.IPv6loopback)); err != nil {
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
		if err := errors.Join(PrepareCertificates(dir, net.IPv6loopback), os.Chmod(key, 0o604)); err != nil {
			t.Fatal(err)
		}
		if _, err := loadOrCreateTLS(t.Context(), dir, net.IPv6loopback); err == nil || !strings.Contains(err.Error(), "every user can read "+key) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestDirectoryOfTheUnitIsTheDefaultAndStaysInUse(t *testing.T) {
	t.Chdir(t.TempDir())
	empty, used := t.TempDir(), t.TempDir()
	if err := PrepareCertificates(used, net.IPv6loopback); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ ofUnit, ofFile, want string }{
		{"", "own", "own"}, {empty, "own", "own"}, {empty + ":second", "", empty}, {used, "own", used},
		{empty, used + "/ca.pem/cannot-be-made", empty},
	} {
		t.Setenv("STATE_DIRECTORY", c.ofUnit)
		if got := chooseCertificateDir(c.ofFile); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// An operator may name another directory between "group join" and the first start.
func TestPreparedDirectoryOfTheUnitBindsOnlyOnceItWasUsed(t *testing.T) {
	dir, own := filepath.Join(t.TempDir(), "state"), t.TempDir()
	t.Setenv("STATE_DIRECTORY", dir)
	prepare := func() {
		t.Helper()
		if err := PrepareForSystemdUnit(dir, net.IPv6loopback, os.Getuid(), os.Getgid()); err != nil {
			t.Fatal(err)
		}
	}
	prepare()
	if info, err := os.Stat(filepath.Join(dir, "node.key")); err != nil || info.Mode() != 0o640 {
		t.Errorf("the node's key is not for the group: %v, %v", info, err)
	}
	if got := chooseCertificateDir(own); got != own {
		t.Errorf("before the first start, the directory is %s", got)
	}
	if _, err := loadOrCreateTLS(t.Context(), dir, net.IPv6loopback); err != nil {
		t.Fatal(err)
	}
	prepare()
	if got := chooseCertificateDir(own); got != dir {
		t.Errorf("after a start and a second join, the directory is %s", got)
	}
}
