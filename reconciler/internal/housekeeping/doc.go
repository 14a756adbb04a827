// Package housekeeping is the work of a leader that concerns the state and no node. It purges tombstones
// and departed nodes, renders the template of segments, and makes the links that an entry has left over.
package housekeeping
