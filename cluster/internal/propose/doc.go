// Package propose turns commands into log entries. A Proposer batches them and hands
// them to the Raft of its own replica. A Router sends them to whichever replica leads,
// and decides when a proposal is repeated.
package propose
