// Package datadir is a replica's data directory:
//
//	identity.json     who the replica is (Identity)
//	membership.json   the membership keys (Keys)
//	lock              held by the process that uses the directory
//	raft.db           log, term and vote (package raftlog)
//	snapshots/        Raft's snapshots
//	committed         up to where the log is known to be committed
//	fenced, distrusted, removed   verdicts on the replica (marker)
//	restoring.json    a restore whose outcome the next start settles
//	*.tmp             a snapshot on its way in (Staged), a test of the disk
//
// Package server adds saved/, denials.log and import.tmp/.
//
// A Dir without a path keeps all of it in memory. Stopped is the directory of a replica
// that does not run.
package datadir
