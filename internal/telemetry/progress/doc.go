// Package progress tells for how long a loop has been in one step, so that a watchdog can tell a loop that
// hangs from one that is idle.
package progress
