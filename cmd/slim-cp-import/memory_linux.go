package main

import (
	"runtime"
	"syscall"
)

// maxMemory is the memory limit of this process in bytes. The process shares the replica's cgroup, and
// a schema of a few kilobytes can make SQLite compute gigabytes.
const maxMemory = 256 << 20

func limitMemory() error {
	runtime.GOMAXPROCS(1) // Thread stacks count towards the limit too.
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_DATA, &limit); err != nil {
		return err
	}
	limit.Cur = min(limit.Cur, maxMemory)
	return syscall.Setrlimit(syscall.RLIMIT_DATA, &limit)
}
