// Package snapshots saves a replica's state in files on a schedule, and removes the oldest of them.
//
// The directory may hang for ever. No caller waits for it without a bound.
package snapshots
