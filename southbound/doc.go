// Package southbound serves the control streams of the data-plane nodes that are connected to this replica.
//
// It admits and registers nodes, proposes their announcements to the log, and sends them the requests
// of the leader's reconciler: a Call names a session, and its answer is matched and assembled here.
// Each stream has a reader, a bounded outbox with a writer, and one goroutine that proposes for it in
// order, so that neither the state nor another node ever waits for a slow node.
//
// The leader reaches the streams of all replicas through package relay. Package push builds the
// commands for nodes, package brief shortens their answers, and package listener accepts their
// connections.
//
// A node that loses its stream cuts its own outgoing links, and one before SLIM 3.6.1 that is refused
// or disconnected while it registers never comes back. So streams are ended only where a rule requires
// it, and a registration is answered even when no leader is known. docs/internals/protocol.md has the rules.
//
// Read these files first:
//
//   - service.go has the table of streams, and stream.go a stream's life cycle.
//   - admission.go decides whether a node gets in, and verdict.go carries that out.
//   - states.go has the phases of a stream and their invariants.
//   - registration.go and reader.go handle a node's messages.
//   - calls.go sends the leader's requests.
package southbound
