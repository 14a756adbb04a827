//go:build !unix

package userfile

import "context"

// LockFolderOf locks nothing, since this system cannot lock a folder.
func LockFolderOf(context.Context, string) (unlock func(), err error) { return func() {}, nil }
