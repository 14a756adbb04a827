// Package syncs lets a test see, delay, skip or fail the syncs of an unchanged program. [Start] starts
// the program under a seccomp filter, which stops each chosen system call until a [Hook] in the test's
// process has answered it. This makes the syncs of any program take 200 ms longer:
//
//	err := syncs.Start(cmd, syncs.Sync, func(syncs.Call) syncs.Answer {
//		return syncs.Answer{Delay: 200 * time.Millisecond}
//	})
//
// With package process, give [Starter] to a Spec or a Replica.
//
// The filter also covers the program's threads and children, and needs no root. It needs Linux 5.5 on
// amd64 or arm64, and [Require] skips a test elsewhere. Only fsync and fdatasync count as syncs: a write
// to a file that was opened with O_SYNC is not seen, and neither are msync and io_uring.
package syncs
