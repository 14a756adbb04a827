//go:build !unix

package cli

import "context"

// lockFolderOf locks nothing, since this system cannot lock a folder.
func lockFolderOf(context.Context, string) (unlock func(), err error) { return func() {}, nil }
