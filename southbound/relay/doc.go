// Package relay lets the leader reach the nodes' streams on all replicas.
//
// The leader has a Router. Calls to its own streams go to its southbound.Service. Other calls go
// through the Relay of the replica that has the stream, which keeps itself attached to the current
// leader. The events of each replica's sessions are passed to the observers of the leader's Router. The
// Router also ends the sessions of replicas that cannot be reached any more (protocol D2).
package relay
