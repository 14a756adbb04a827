// Package trust decides who may open a connection on the cluster port, for Raft or for gRPC, and tracks
// the addresses of the other replicas.
//
// Package peer does the handshake, and makes three checks in order. Certificates checks that the
// caller's certificate contains its name. datadir.Keys gives the membership key that the caller must
// prove. Trust checks that the caller belongs to this cluster, and does not run on a copy or an older
// image of its data directory. raftnet.Gate and package rpcnet then decide what the caller may send.
package trust
