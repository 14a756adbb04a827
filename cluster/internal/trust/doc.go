// Package trust decides who may open a connection on the cluster port, for Raft or for
// calls, and knows where the other replicas are.
//
// Package peer does the handshake, and asks in turn: Certificates, whether a certificate
// bears the caller's name; datadir.Keys, which membership key the caller must prove; and
// Trust, whether it belongs to this cluster and is the present start of its replica.
// What it may then send is for raftnet.Gate and package rpcnet to say.
package trust
