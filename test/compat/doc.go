// Package compat guards what docs/api.md promises: programs keep working, and stored data
// opens whole. "make compat" runs it.
//
// testdata/promised lists what the last release offered, and what its command lines of "group join"
// wrote, which the same lines must still write. testdata/stored has what a commit of each format
// version wrote. testdata/sites has an invitation and the files of two joined sites of each release, and
// testdata/uploads data directories with checksums and their objects in a bucket, without and with a
// lineage. The script record.sh makes all of them from commits. Nobody edits them to make a test pass.
// Their keys and secrets protect nothing.
//
// The data of format 5 has rules for names, a refused announcement, a service in three groups,
// drained nodes, avoided links and scheduled snapshots. That of format 6 adds evictions,
// invitations in each state, old secrets, settings of single groups, a node with a sidecar and a context with
// a token command. What is called early is in Raft's snapshot, and what is called late in the log.
// Its invitations and the old secrets of "group add" are compared until they end in December 2027.
// That of format 7 adds lost services, counts of evictions and hubs with mTLS. It also has a directory
// of "config generate", whose CAs end in December 2036, with its cluster's data and two linked sites.
// That of format 8 adds a directory for Kubernetes, and a cluster with two hubs. Its directory has roles, a
// removed operator and shared settings. One hub is drained, the other has stepped aside, a pod has said
// goodbye, and a site has a tunnel and has learnt the replica's address. That of format 9 adds a guard, a hub
// that is held down and a directory for port 443. That of format 10 adds two unreachable hubs that keep their
// hold-downs, one in Raft's snapshot and one in the log, and a sidecar that does not wait for routes.
// That of format 11 adds two hubs of which a copy runs, and nodes that have confirmed an index in an earlier session.
// That of format 12 adds the lineage of leaderships, and the credentials of nodes' last sessions.
//
// Commands and configuration keys are known only inside their packages, so each of those has
// a file compat_test.go that calls this package.
package compat
