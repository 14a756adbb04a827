package main

import (
	"runtime"
	"syscall"
)

// maxMemory bounds this process, which shares the replica's cgroup. A schema of a few
// kilobytes can make SQLite compute gigabytes.
const maxMemory = 256 << 20

func limitMemory() error {
	runtime.GOMAXPROCS(1) // the stacks of threads count, too
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_DATA, &limit); err != nil {
		return err
	}
	limit.Cur = min(limit.Cur, maxMemory)
	return syscall.Setrlimit(syscall.RLIMIT_DATA, &limit)
}
