// Package server runs a replica: it makes the parts out of a configuration, listens for
// nodes, operators, the other replicas and who watches, and decides when nodes are let
// in. Only this package knows the order of start and stop; commands and tests use it.
//
// Start goes from the inside out, so that nobody is answered by a part that is not there:
//
//  1. the admin listener: who starts replicas must see that this one lives while it reads
//     its state;
//  2. the replica, with its state and its cluster port;
//  3. what serves nodes and operators; all listeners are bound, those for nodes paused;
//  4. the cluster port answers, the relay runs, operators are served: they can make the
//     replica a member.
//
// Start returns here. Then, as soon as each is possible:
//
//  5. the replica is a member and has caught up with the leader;
//  6. its file is presented to the cluster, since nodes may register only as the active
//     configuration says (protocol T2);
//  7. it may lead: what a leader sends to nodes needs that configuration;
//  8. the gate opens the southbound listeners, and closes them whenever a check says that
//     nodes could not be registered (protocol A2).
//
// Stop goes back, and takes care of the nodes first, since only they lose something
// (protocol A3):
//
//  1. what runs in the background ends, so that nobody opens a listener again;
//  2. health says that the replica stops, and the southbound listeners pause; load
//     balancers get shutdown_delay to see it;
//  3. the leadership is handed over, and the leader is told that this replica goes;
//  4. the streams of the nodes end, then the relay;
//  5. operators' calls end;
//  6. the replica closes its files;
//  7. the admin listener closes: a replica can be watched until its end.
//
// Each step has a time limit of its own, so that the replica always gets the time that
// its files need.
//
// Read these files first:
//
//   - server.go starts a replica, and stop.go stops it.
//   - listeners.go binds the ports.
//   - readiness.go and gate.go decide when nodes are let in.
package server
