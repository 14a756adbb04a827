// Package roster shares three things among the replicas: the address at which sites reach each replica,
// the status reports of their sidecars (protocol H9), and the traffic that these sidecars count
// (protocol H12).
//
// None of this is in the Raft log. Each replica publishes its own data as a page, and watches the pages
// of the other members. The members come from Raft's configuration, so neither a restored snapshot nor
// a recovery can bring back the address of a replica that is gone.
package roster
