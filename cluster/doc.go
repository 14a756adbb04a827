// Package cluster runs one Raft replica, alone or one of several: it turns
// commands into log entries, hands committed entries to an fsm.Store, says who
// leads, and keeps the membership.
//
// A replica that does not lead forwards proposals to the leader and asks it for
// read indexes. Replicas talk on one port (package peer).
//
// Propose returns what Apply answered, an error that means that the command was
// surely not proposed, or ErrUnknownOutcome. Read returns a view that holds
// every command that was answered before the read began; View returns what this
// replica has applied so far. Work that only a leader may do is registered with
// LeadWith and proposes with ProposeAsLeader, so that nothing decided under one
// leadership takes effect under another.
//
// Replica holds parts together, which Open makes. Those that stand alone are
// packages under internal; docs/internals/architecture.md shows them.
//
// The library underneath, hashicorp/raft, has public faults. Each one that this
// package steers around is named where it does so; docs/internals/cluster.md lists them.
//
// Read these files first:
//
//   - replica.go is what callers use, and open.go puts it together.
//   - propose.go and reads.go have the ways of a change and of a read.
//   - statemachine.go hands committed entries to the fsm.
//   - leader.go runs the work of a leadership.
//   - membership.go changes who is a member.
package cluster
