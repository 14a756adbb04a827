// Package server runs a replica: it builds the parts from a configuration, listens for nodes,
// operators, the other replicas and monitoring, and decides when nodes are let in. Only this package
// knows the order of start and stop; commands and tests use it.
//
// Start goes from the inside out, so that no request reaches a part that does not exist yet:
//
//  1. the admin listener: a supervisor must see that the replica is alive while it reads its state;
//  2. the replica, with its state and its cluster port;
//  3. the services for nodes and operators; all listeners are bound, those for nodes paused;
//  4. the cluster port answers, the relay runs, operators are served: they can make the
//     replica a member.
//
// Start returns here. Then, as soon as each is possible:
//
//  5. the replica is a member and has caught up with the leader;
//  6. its configuration file is submitted to the cluster, since nodes may register only as the active
//     configuration says (protocol T2);
//  7. it may lead: what a leader sends to nodes needs that configuration;
//  8. a periodic check (the gate) opens the southbound listeners, and closes them whenever a check
//     finds that nodes could not be registered (protocol A2).
//
// Stop goes in reverse, and takes care of the nodes first, since only they lose something (protocol A3):
//
//  1. the background goroutines end, so that nothing opens a listener again;
//  2. the health checks report that the replica stops, and the southbound listeners pause; load
//     balancers get shutdown_delay to see it;
//  3. the leadership is handed over, and the leader is notified that this replica stops;
//  4. the streams of the nodes end, then the relay;
//  5. operators' calls end;
//  6. the replica closes its files;
//  7. the admin listener closes: a replica can be watched until its end.
//
// Each step has its own timeout, so that the replica always gets the time that its files need.
//
// Read these files first:
//
//   - server.go starts a replica, and stop.go stops it.
//   - listeners.go binds the ports.
//   - readiness.go and gate.go decide when nodes are let in.
package server
