// Package ledger records the routes and names that have passed between a node and the cluster, so that
// neither a new leader nor a new replica needs the node's route list before it goes on (protocol H10,
// H11).
//
// That list has every name of the fleet, and a node handles no command while it builds one. The ledger
// has two parts that replace it:
//
//	Part        Has                                             Is used when
//	routes.go   the routes that the node has acknowledged       a leader begins to drive the node
//	names.go    the node's own names, and the notices about     the sidecar registers at a replica
//	            them that no replica has confirmed
//
// A notice is a message in which the node announces or withdraws names. A recall is the ledger's
// summary of the routes, which a new leader requests.
//
// Each use compares a checksum with what the cluster expects, and on a mismatch the node's route list
// is read. But ledger and cluster are built from the same notices and acknowledgements, so both can be
// wrong alike. After any event whose effect only the route list shows, the ledger is therefore stale,
// and gives no answer until it has seen a list that began later. Only estimate.go and losses.go use stale
// data, as an estimate.
package ledger
