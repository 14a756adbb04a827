// Package filecall bounds the wait for calls to a file system.
//
// A call to a network share without a server never returns, and nothing interrupts it. So the call runs
// in a goroutine of its own, which its caller abandons after a timeout. An abandoned call keeps a thread,
// so the next call for that file does not start until it has returned.
package filecall
