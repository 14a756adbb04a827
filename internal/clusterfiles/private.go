package clusterfiles

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/internal/gitignore"
)

// ignored are the keys, and the other secrets that the guides write into the directory.
var ignored = []string{"*.key", "*.key.*", "key-[0-9]*", "*.invitation", "*.secret", "*.snapshot"}

func isKey(name string) bool {
	name = strings.TrimSuffix(path.Base(name), ".new")
	return path.Ext(name) == ".key" || encryptionKeyName.MatchString(name) || name == SecretFile
}

// ignoreKeys keeps the keys out of git. The lines of a .gitignore that is there stay.
func (d *directory) ignoreKeys(ctx context.Context) error {
	present, err := d.read(ctx, gitignore.Name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	const comment = "The keys of slim-cp stay out of git, so git is no backup of this directory."
	patterns := ignored
	if d.inventory.Kubernetes != nil {
		patterns = slices.Concat(ignored, []string{SecretFile + "*"})
	}
	if addition := gitignore.Addition(present, comment, patterns); addition != "" {
		d.sources = append(d.sources, file{gitignore.Name, append(present, addition...)})
	}
	return nil
}

// isShielded reports whether the directory, or a folder in it, keeps other users away from a file.
func (d *directory) isShielded(name string) bool {
	for name != "." {
		name = path.Dir(name)
		if info, err := os.Stat(d.path(name)); err == nil && info.Mode().Perm()&0o011 == 0 {
			return true
		}
	}
	return false
}

// warnOfOpenKeys names the keys that other users can read, as after a copy that has lost the modes.
func (d *directory) warnOfOpenKeys() {
	var open []string
	for _, pattern := range []string{"*", "*/*/*"} {
		names, _ := fs.Glob(os.DirFS(d.root), pattern) // The patterns are valid.
		for _, name := range names {
			info, err := os.Stat(d.path(name))
			if err == nil && isKey(name) && info.Mode().Perm()&0o044 != 0 && !d.isShielded(name) {
				open = append(open, name)
			}
		}
	}
	if len(open) > 0 {
		d.warnf("other users can read %s and any other key that has its mode (%d in all): close %s with chmod 700", open[0], len(open), d.root)
	}
}

// write makes a file that only its owner can read. A file that it replaces keeps its mode, since the user may
// have opened it to a container. A key does so only if its folders keep other users away.
func (d *directory) write(f file) error {
	target := d.path(f.name)
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return err
	}
	keepsMode := !isKey(f.name) || d.isShielded(f.name)
	return durable.Replace(target, func(to *os.File) error {
		if _, err := to.Write(f.content); err != nil {
			return err
		}
		if before, err := os.Stat(target); err == nil && keepsMode {
			return to.Chmod(before.Mode().Perm())
		}
		return nil
	})
}
