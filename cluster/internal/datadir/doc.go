// Package datadir manages a replica's data directory:
//
//	identity.json     the replica's id, cluster id and number of starts (Identity)
//	membership.json   the keys with which replicas prove their membership (Keys)
//	lock              held by the process that uses the directory
//	raft.db           log, term and vote (package raftlog)
//	snapshots/        Raft's snapshots
//	committed         the index up to which the log is known to be committed
//	fenced, distrusted, removed   why the replica is out of service (marker)
//	restoring.json    an unfinished restore, which the next start keeps or drops
//	recovering.json   an unfinished recovery, which the next start finishes or forgets
//	repair.json       an unfinished repair, which the next start finishes
//	set-aside-TIME/   the files of an earlier id, which a repair has moved
//	*.tmp             an uploaded snapshot (StagedFile), or a test write to the disk
//
// Package server adds saved/, denials.log and import.tmp/.
//
// Open checks each file, and that the files fit together. Mend does so for a running replica. A process
// changes only the directory that it has opened, wherever the path leads later (openedDir).
//
// A Dir without a path keeps everything in memory. The type Stopped is the directory of a replica that
// is not running.
package datadir
