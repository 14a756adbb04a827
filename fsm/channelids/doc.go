// Package channelids distinguishes a channel from a service by the ids that nodes announce for its name
// (protocol N13). Nodes do not report which names are channels, and the reconciler and the diagnosis
// must agree about that.
//
// Each member of a channel announces two ids of its name: one for data, and one for control. The replicas of a
// service that share an identity announce one. So a name looks like a channel's once two of its ids each have
// several announcers. A service with two identities, each on two nodes, looks so too:
//
//	          node 1  node 2  node 3  node 4
//	channel   A B     A B
//	service   A       A       B       B
//
// But only a channel's ids come in pairs on every node, apart from the moment in which a member joins or leaves.
package channelids
