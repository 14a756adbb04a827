package datadir

import "golang.org/x/sys/unix"

// isMountPoint reports whether a file or folder of the directory is a mount of its own. The device would
// not tell a bind mount.
func (f dirPath) isMountPoint(name string) bool {
	var file unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, f.path(name), unix.AT_SYMLINK_NOFOLLOW, 0, &file)
	return err == nil && file.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}
