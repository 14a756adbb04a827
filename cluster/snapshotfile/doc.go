// Package snapshotfile writes and verifies the files of saved snapshots.
package snapshotfile
