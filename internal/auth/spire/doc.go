// Package spire gets this process's identity and its trust bundles from SPIRE agents.
//
// An agent pushes the identity documents of this process (SVIDs), and the bundles, which have the keys
// that verify the SVIDs of each trust domain. Both stay in memory until the agent sends an update. So
// no verification waits for an agent, and an agent's outage does no harm until the last SVID expires.
//
// An SVID authenticates a process, but does not authorize it: a trust domain has nodes and applications
// as well as replicas. Callers must also check the SPIFFE id.
package spire
