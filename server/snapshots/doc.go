// Package snapshots makes a replica's backups: it saves the state in files and uploads it, both on a
// schedule, and saves the state that a restore replaces.
//
// The directory and the storage may hang for ever. No caller waits for either without a bound, and
// neither depends on the other.
package snapshots
