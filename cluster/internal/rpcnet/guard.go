package rpcnet

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc/codes"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/slim-cp/slim-cp/cluster/peer"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// openToNonMembers are the calls that a replica without a cluster may make.
var openToNonMembers = map[string]bool{
	slimcppb.ReplicaService_Describe_FullMethodName: true,
	slimcppb.ReplicaService_Join_FullMethodName:     true,
	slimcppb.ReplicaService_Pledge_FullMethodName:   true,
}

// guard refuses calls of replicas that are not members, before anything of a request
// is read. The cluster's id alone proves nothing: whoever connects is told it.
func (n *Network) guard(ctx context.Context, call *tap.Info) (context.Context, error) {
	hello := callerHello(ctx)
	if openToNonMembers[call.FullMethodName] || n.options.Trust.IsMember(hello) {
		return ctx, nil
	}
	return nil, status.Errorf(codes.PermissionDenied, "%s is not a member of cluster %s", hello.GetReplicaId(), n.options.Cluster())
}

// guardNonMembers is guard for connections of callers that were no members when they
// connected. One that has become one since has to connect again: what it may send is
// bounded on this one.
func (n *Network) guardNonMembers(ctx context.Context, call *tap.Info) (context.Context, error) {
	if _, err := n.guard(ctx, call); err != nil || openToNonMembers[call.FullMethodName] {
		return ctx, err
	}
	DisconnectNonMember(ctx, 0)
	return nil, status.Errorf(codes.Unavailable, "%s has become a member: it has to connect again", callerHello(ctx).GetReplicaId())
}

// DisconnectNonMember reports whether the caller was no member when it connected. If so, it
// closes the connection after a delay: a member proves itself on the next one.
func DisconnectNonMember(ctx context.Context, delay time.Duration) bool {
	address, ok := callerAddr(ctx).(nonMemberAddr)
	if ok {
		time.AfterFunc(delay, func() { _ = address.conn.Close() })
	}
	return ok
}

// callerHello returns what the caller of an RPC on the cluster port said of
// itself.
func callerHello(ctx context.Context) *slimcppb.Hello {
	switch address := callerAddr(ctx).(type) {
	case peer.Addr:
		return address.Hello
	case nonMemberAddr:
		return address.Hello
	}
	return nil
}

func callerAddr(ctx context.Context) net.Addr {
	if from, ok := grpcpeer.FromContext(ctx); ok {
		return from.Addr
	}
	return nil
}

// CallerReplica returns the id of the replica that made a call on the cluster
// port.
func CallerReplica(ctx context.Context) string { return callerHello(ctx).GetReplicaId() }
