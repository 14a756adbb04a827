// Package housekeeping does the leader's work that concerns only the state, and no node. It purges
// tombstones and departed nodes, renders the template of segments, and creates the links that did not
// fit into an earlier log entry.
package housekeeping
