//go:build disks

package disks_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
)

// listing has the files and folders of a directory, by their paths in it.
type listing map[string]fs.FileInfo

func (x *trial) list(directory string) listing {
	found := listing{}
	x.must(fs.WalkDir(os.DirFS(directory), ".", func(path string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if err == nil {
			found[path] = info
		} else if errors.Is(err, fs.ErrNotExist) { // A process has just removed it, which the comparison shows.
			return nil
		}
		return err
	}))
	return found
}

// changesSince returns what was created, written or removed since an earlier listing. A file that came and
// went shows as a write to its folder.
func (l listing) changesSince(earlier listing) (changes []string) {
	all := maps.Clone(earlier)
	maps.Copy(all, l)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		switch before, now := earlier[path], l[path]; {
		case before == nil:
			changes = append(changes, fmt.Sprintf("created %q", path))
		case now == nil:
			changes = append(changes, fmt.Sprintf("removed %q", path))
		case !os.SameFile(before, now) || !before.ModTime().Equal(now.ModTime()) || before.Size() != now.Size():
			changes = append(changes, fmt.Sprintf("written %q", path))
		}
	}
	return changes
}

// checkUnopened fails the case if a replica has changed a directory that it has not opened.
func (x *trial) checkUnopened(m *machine) {
	if m.unopened == nil {
		return
	}
	if changes := x.list(m.Member.DataDir).changesSince(m.unopened); len(changes) > 0 {
		x.fail("%s has changed a directory that it has not opened: %v", m.name, changes)
	}
}
