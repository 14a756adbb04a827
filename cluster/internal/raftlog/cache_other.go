//go:build !linux

package raftlog

import "os"

// dropCachedPages does nothing, since this system has no such call.
func dropCachedPages(*os.File) {}
