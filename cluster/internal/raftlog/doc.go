// Package raftlog keeps a replica's Raft log, term and vote in one file, and tracks the size of the log
// and the health of its disk.
//
// A file is checked before bbolt maps it into memory, and compacted while it is closed.
// Before each write it must still be in its place, and as the last write has left it.
// Each entry has a checksum. Writes are watched: one that hangs or fails is reported,
// since a leader with a broken disk keeps its leadership otherwise. The bytes of the
// entries are counted, so that the log can be bounded.
package raftlog
