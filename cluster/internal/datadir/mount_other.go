//go:build !linux

package datadir

import "syscall"

// isMountPoint reports whether a file or folder of the directory is on another device.
func (f dirPath) isMountPoint(name string) bool {
	var dir, file syscall.Stat_t
	return syscall.Stat(string(f), &dir) == nil && syscall.Lstat(f.path(name), &file) == nil && dir.Dev != file.Dev
}
