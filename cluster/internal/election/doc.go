// Package election replaces a leader whose process has ended, without the wait for Raft's
// timeouts.
//
// When a process dies and its machine lives, the kernel ends its connections and refuses new ones. A
// follower that sees both signs from its leader asks every other voter whether it may stand for
// election. A voter agrees if it sees both signs too, and is no better candidate itself. With the
// agreement of all, the follower stands as if the leader had handed over to it.
//
// For example, a leads b, c, d and e, and is killed when entry 8 has reached only c and d:
//
//	voter  last entry  is refused by  because
//	b      7           c, d           their logs are longer
//	c      8           nobody
//	d      8           c              among equal logs and disks, the smallest id stands
//	e      7           b, c, d
//
// So c stands, and wins with the first vote. Had a firewall refused only c, the others would still have
// reached a, and a would have stayed the leader.
//
// All of this is a guess, which only decides when an election begins. The election is Raft's, with its
// terms, its votes and its comparison of logs, so a wrong guess costs one change of leader and never an
// entry. In every unclear case this package does nothing, and the timeouts apply: if the leader is
// merely silent, or a voter is down.
package election
