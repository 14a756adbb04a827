// Package cluster runs one Raft replica, alone or one of several: it turns commands into log entries,
// hands committed entries to an fsm.Store, reports who leads, and manages the membership.
//
// A replica that does not lead forwards proposals to the leader and asks it for
// read indexes. Replicas talk on one port (package peer).
//
// Propose returns the result of Apply, an error that means that the command was certainly not proposed,
// or ErrUnknownOutcome. Read returns a view that contains every command that completed before the read
// began; View returns what this replica has applied so far. Work that only a leader may do is
// registered with LeadWith and proposes with ProposeAsLeader, so that nothing decided under one
// leadership takes effect under another.
//
// A Replica consists of parts, which Open creates. The self-contained parts are packages under
// internal; docs/internals/architecture.md shows them.
//
// The library underneath, hashicorp/raft, has known bugs. Each workaround in this package names its
// bug; docs/internals/cluster.md lists them.
//
// Read these files first:
//
//   - replica.go is what callers use, and open.go puts it together.
//   - propose.go and reads.go have the write path and the read path.
//   - statemachine.go hands committed entries to the fsm.
//   - leader.go runs the work of a leadership.
//   - membership.go changes who is a member.
package cluster
