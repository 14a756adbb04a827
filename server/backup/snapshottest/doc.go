// Package snapshottest has a small replica and a directory that hangs, for the tests of snapshots and backups.
package snapshottest
