// Package rpcnet is the gRPC network between replicas, over the cluster port: the servers
// for members and for others, the connections to other replicas, and the bounds of every
// message. Package trust says who is a member.
package rpcnet
