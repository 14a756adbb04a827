// Package snapshotname names the files that a replica saves in its directory of snapshots.
//
// A name has a prefix, the time in UTC, the generation and the log index, as in
// slim-cp-20260101T120000Z-000001-000000000040.snapshot. That of an extra file, which was saved for
// operators' changes between two intervals, ends in -change.snapshot. Any other file belongs to an operator.
package snapshotname
