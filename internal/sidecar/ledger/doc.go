// Package ledger remembers what has passed between a node and the cluster, so that neither a new leader
// nor a new replica needs the node's route list before it goes on (protocol H10, H11).
//
// That list has every name of the fleet, and a node takes no command while it makes one. The ledger has
// two parts in its place:
//
//	Part        Has                                             Is used when
//	routes.go   the routes that the node has acknowledged       a leader begins to drive the node
//	names.go    the node's own names, and the notices about     the sidecar registers at a replica
//	            them that no replica has confirmed
//
// Each use compares a sum with what the cluster expects, and a difference has the node's list read. But
// ledger and cluster have heard the same notices and acknowledgements, so equal sums do not show that
// the node has told the truth. Whenever something happens whose effect only the list shows, the ledger
// therefore says nothing until it has seen a list that began later. Only lacks.go and losses.go make do
// with a guess.
package ledger
