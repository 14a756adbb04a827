// Package simulator simulates the control side of a SLIM data-plane node: it registers with each of its
// control planes, executes their commands, claims links, announces names and answers list requests just
// as real nodes do, their faults included.
//
// A Node drives a Datapath. A Network provides in-memory datapaths for many nodes, so that a whole
// fleet runs in one process and can be checked: Matrix sends a message from every group to every
// announced name along the nodes' tables, and reports where it arrived, how often, and where it looped.
// The control plane's own state plays no part in that check.
//
// Faults are switches on Node and Network: kill and restart, a cut stream or link (cut again and again
// it flaps), a stalled command loop, lost acknowledgements and claims, refused connections, routes that
// are silently lost, subscriptions that the datapath does not answer, a loss of power, a firewall, a
// link that falls silent, a certificate that nobody trusts, a cut between siblings. A node that is told
// to dial a refusing endpoint, with no limit on retries, is blocked until the endpoint answers.
//
// A node behaves as those before SLIM 3.6.1 do, unless its options have Retries.
//
// TestSimulator in test/interop compares these nodes with real ones. test/README.md lists the known differences.
//
// Read these files first:
//
//   - node.go is one simulated node, and fleet.go a set of them.
//   - command.go carries out what a control plane sends.
//   - table.go and deliver.go decide where a message arrives, and advertise.go when a peer keeps a dead route.
package simulator
