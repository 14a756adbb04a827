// Package rpcnet is the gRPC network between replicas, over the cluster port: the servers for members
// and for non-members, the connections to other replicas, and the size limits of every message. Package
// trust decides who is a member.
package rpcnet
