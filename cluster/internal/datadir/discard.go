package datadir

import (
	"errors"
	"fmt"
	"os"

	"github.com/slim-cp/slim-cp/cluster/internal/raftlog"
)

// ErrStillNeeded means that the folder of a repair may have changes that its replica lacks.
var ErrStillNeeded = errors.New("it may still be needed")

// DiscardSetAside deletes the folders of a data directory's repairs, and returns their paths. The replica may
// run meanwhile. Without force it deletes none if one of them may still be needed.
func DiscardSetAside(path string, force bool) (deleted []string, err error) {
	dir := dirPath(path)
	if _, err := os.ReadDir(path); err != nil {
		return nil, fmt.Errorf("%w: %w", raftlog.ErrOpen, err)
	}
	if dir.exists(repairFile) {
		return nil, fmt.Errorf("%w: a repair of %s is under way: start the replica, which finishes it", raftlog.ErrOpen, path)
	}
	repairs := dir.listRepairs()
	for _, repair := range repairs {
		folder := dirPath(dir.path(repair.Folder))
		if dir.isMountPoint(repair.Folder) {
			return nil, fmt.Errorf("%w: %s is a mount point: unmount it first", raftlog.ErrOpen, folder)
		}
		if err := folder.checkUnused(); err != nil {
			return nil, err
		}
		if reason := dir.whyStillNeeded(folder); reason != "" && !force {
			return nil, fmt.Errorf("%s: %w, since %s", folder, ErrStillNeeded, reason)
		}
	}
	for _, repair := range repairs {
		if err := os.RemoveAll(dir.path(repair.Folder)); err != nil {
			return deleted, err
		}
		deleted = append(deleted, dir.path(repair.Folder))
	}
	return deleted, nil
}

// checkUnused returns an error if a process uses a folder as its data directory.
func (f dirPath) checkUnused() error {
	if !f.exists(lockFile) {
		return nil
	}
	lock, err := lockDir(string(f))
	if err != nil {
		return err
	}
	return lock.Close()
}

// whyStillNeeded returns why the directory may lack what one of its folders has, or "".
func (f dirPath) whyStillNeeded(folder dirPath) string {
	identity, err := loadIdentity(f)
	switch {
	case err != nil || identity.ClusterID == "":
		return "the replica has not joined its cluster again"
	case !folder.exists(reasonFile):
		return "no repair has made it"
	case folder.exists(lockFile): // A repair does not move that file.
		return "it has been used as a data directory"
	}
	for _, id := range folder.namedClusters(nil) {
		if id != identity.ClusterID {
			return fmt.Sprintf("its files are of cluster %s, and the replica's of %s", id, identity.ClusterID)
		}
	}
	return ""
}
