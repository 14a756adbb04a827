package site

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// sumsFile has the checksums of the files as they were written. It distinguishes a user's edit from a
// change of flags.
const sumsFile = ".sha256sums"

// SaveResult names the files whose content differed: Edited files were kept, and Replaced files were overwritten.
type SaveResult struct {
	Edited, Replaced []string
	// Wrote is true if any file is new or has new content.
	Wrote bool
}

// Save writes the site's files into Dir. If the user has edited any of them, it writes only the secret
// and the missing files, since the files of node and sidecar must match. With force it replaces edited
// files too, and keeps each as NAME.old.
func (s Site) Save(force bool) (SaveResult, error) {
	files, err := s.Files()
	if err == nil {
		err = s.ensureOwnValuesFile()
	}
	if err != nil {
		return SaveResult{}, err
	}
	sumsPath := filepath.Join(s.Dir, sumsFile)
	written, _ := input.ReadFound(context.Background(), sumsPath, input.Settings) // Without checksums, every difference counts as an edit.
	names := slices.Sorted(maps.Keys(files))
	var missing, edited, replaced []string
	var sums []byte
	for _, name := range names {
		sums = append(sums, sumLine(name, files[name])...)
		switch present, err := input.ReadFound(context.Background(), filepath.Join(s.Dir, name), input.Configuration); {
		case errors.Is(err, fs.ErrNotExist):
			missing = append(missing, name)
		case err != nil:
			return SaveResult{}, err
		case bytes.Equal(present, files[name]):
		case bytes.Contains(written, sumLine(name, present)):
			replaced = append(replaced, name)
		case force:
			if err := durable.WriteFile(filepath.Join(s.Dir, name+".old"), present); err != nil {
				return SaveResult{}, err
			}
			replaced = append(replaced, name)
		default:
			edited = append(edited, name)
		}
	}
	if len(edited) > 0 {
		if slices.Contains(replaced, secretFile) { // Write the new secret despite the edits, since the cluster has just accepted it.
			missing = append(missing, secretFile)
		}
		for _, name := range missing {
			written = append(written, sumLine(name, files[name])...)
		}
		return SaveResult{Edited: edited, Wrote: len(missing) > 0}, errors.Join(s.write(files, missing), durable.WriteFile(sumsPath, written))
	}
	// An unchanged file is not rewritten, and keeps its owner and mode, unless the site is being set up
	// for the systemd units.
	due := slices.Concat(missing, replaced)
	if s.Service != nil && (force || !bytes.Equal(written, sums)) {
		isKeptLink := func(name string) bool { // It may lead to a file that something else renews.
			_, err := os.Readlink(filepath.Join(s.Dir, name))
			return err == nil && !slices.Contains(due, name)
		}
		due, err = slices.DeleteFunc(slices.Clone(names), isKeptLink), s.Service.grantGroupAccess(s.Dir)
	}
	if err := errors.Join(err, s.write(files, due)); err != nil {
		return SaveResult{}, err
	}
	return SaveResult{Replaced: replaced, Wrote: len(missing)+len(replaced) > 0}, durable.WriteFile(sumsPath, sums)
}

func sumLine(name string, content []byte) []byte {
	return fmt.Appendf(nil, "%x  %s\n", sha256.Sum256(content), name)
}

func (s Site) write(files Files, names []string) error {
	for _, name := range names {
		err := durable.Replace(filepath.Join(s.Dir, name), func(file *os.File) error {
			if _, err := file.Write(files[name]); err != nil || s.Service == nil {
				return err
			}
			if name == secretFile { // Only the sidecar's user may read the secret. The node is in its group, and does not need it.
				return file.Chown(s.Service.UID, s.Service.GID)
			}
			return errors.Join(file.Chown(-1, s.Service.GID), file.Chmod(0o640))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// grantGroupAccess lets the account's group enter and read a directory, unless everybody can already enter it.
func (a *Account) grantGroupAccess(dir string) error {
	if info, err := os.Stat(dir); err != nil || info.Mode()&0o001 != 0 {
		return err
	}
	return errors.Join(os.Chown(dir, os.Geteuid(), a.GID), os.Chmod(dir, 0o750)) //nolint:gosec // It is a directory.
}
