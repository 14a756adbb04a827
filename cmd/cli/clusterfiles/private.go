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

	"github.com/slim-cp/slim-cp/cmd/cli/gitignore"
	"github.com/slim-cp/slim-cp/internal/files/durable"
)

// gitignorePatterns match the keys, and the other secrets that the guides write into the directory.
var gitignorePatterns = []string{"*.key", "*.key.*", "key-[0-9]*", "*.invitation", "*.secret", "*.snapshot"}

func isKey(name string) bool {
	name = strings.TrimSuffix(path.Base(name), ".new")
	return path.Ext(name) == ".key" || encryptionKeyName.MatchString(name) || name == SecretFile
}

// ignoreKeys adds the patterns of keys to .gitignore, and keeps that file's existing lines.
func (d *directory) ignoreKeys(ctx context.Context) error {
	present, err := d.read(ctx, gitignore.FileName)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	const comment = "The keys of slim-cp stay out of git, so git is no backup of this directory."
	patterns := gitignorePatterns
	if d.inventory.Kubernetes != nil {
		patterns = slices.Concat(gitignorePatterns, []string{SecretFile + "*"})
	}
	if addition := gitignore.TextToAppend(present, comment, patterns); addition != "" {
		d.pendingSources = append(d.pendingSources, file{gitignore.FileName, append(present, addition...)})
	}
	return nil
}

// isInPrivateFolder reports whether other users cannot reach a file, because they may not enter the directory
// or one of the file's folders in it.
func (d *directory) isInPrivateFolder(name string) bool {
	for name != "." {
		name = path.Dir(name)
		if info, err := os.Stat(d.path(name)); err == nil && info.Mode().Perm()&0o011 == 0 {
			return true
		}
	}
	return false
}

// warnOfReadableKeys warns of keys that other users can read, as after a copy that has lost the file modes.
func (d *directory) warnOfReadableKeys() {
	var open []string
	for _, pattern := range []string{"*", "*/*/*"} {
		names, _ := fs.Glob(os.DirFS(d.root), pattern) // The patterns are valid.
		for _, name := range names {
			info, err := os.Stat(d.path(name))
			if err == nil && isKey(name) && info.Mode().Perm()&0o044 != 0 && !d.isInPrivateFolder(name) {
				open = append(open, name)
			}
		}
	}
	if len(open) > 0 {
		d.warnf("other users can read %s and any other key that has its mode (%d in all): close %s with chmod 700", open[0], len(open), d.root)
	}
}

// write atomically writes a file. A new file is readable only by its owner. A replaced file keeps its
// mode, since the user may have made it readable for a container. A key keeps its mode only if other
// users cannot enter its folders.
func (d *directory) write(f file) error {
	target := d.path(f.name)
	if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
		return err
	}
	keepsMode := !isKey(f.name) || d.isInPrivateFolder(f.name)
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
