package load_test

import (
	"context"
	"flag"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

var bareMembers = flag.String("bare.members", "", "for BenchmarkMutations' own use: RAFT=GRPC addresses, this member's first")

// startBare runs three processes of nothing but Raft, bbolt and gRPC. A follower passes each
// call on to the leader.
func startBare(b *testing.B) []mutator {
	b.Helper()
	var members []string
	var mutators []mutator
	for range 3 {
		api := process.Loopback(process.FreePort(b))
		members = append(members, process.Loopback(process.FreePort(b))+"="+api)
		conn := dial(b, api)
		mutators = append(mutators, func(ctx context.Context, _ int, value []byte) error { return barePut(ctx, conn, value) })
	}
	self, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	for range members {
		process.Start(b, process.Spec{Name: "bare", Path: self, Dir: b.TempDir(), Args: []string{
			"-test.run=^$", "-test.bench=BareMember", "-bare.members", strings.Join(members, ","),
		}})
		members = append(members[1:], members[0])
	}
	for _, put := range mutators {
		poll(b, "an answer", func(ctx context.Context) bool { return put(ctx, 0, []byte("x")) == nil })
	}
	return mutators
}

func barePut(ctx context.Context, conn *grpc.ClientConn, value []byte) error {
	return conn.Invoke(ctx, "/bare/Put", &value, new([]byte), grpc.ForceCodec(rawCodec{}))
}

// BenchmarkBareMember is one process of startBare. It serves until its input ends.
func BenchmarkBareMember(b *testing.B) {
	if *bareMembers == "" {
		b.Skip("BenchmarkMutations runs it")
	}
	var servers []raft.Server
	conns := map[raft.ServerAddress]*grpc.ClientConn{}
	for member := range strings.SplitSeq(*bareMembers, ",") {
		address, api, _ := strings.Cut(member, "=")
		servers = append(servers, raft.Server{ID: raft.ServerID(address), Address: raft.ServerAddress(address)})
		conns[raft.ServerAddress(address)] = dial(b, api)
	}
	own := servers[0].Address
	replica := openLibrary(b, string(own), ".")
	replica.BootstrapCluster(raft.Configuration{Servers: servers}) // fails if another one was faster
	server := grpc.NewServer(grpc.ForceServerCodec(rawCodec{}), grpc.NumStreamWorkers(128), grpc.UnknownServiceHandler(func(_ any, call grpc.ServerStream) error {
		var value []byte
		err := call.RecvMsg(&value)
		switch leader, _ := replica.LeaderWithID(); {
		case err != nil:
		case leader == own || leader == "":
			err = replica.Apply(value, 10*time.Second).Error()
		default:
			err = barePut(call.Context(), conns[leader], value)
		}
		if err != nil {
			return err
		}
		return call.SendMsg(new([]byte))
	}))
	defer server.Stop()
	listener, err := net.Listen("tcp", conns[own].Target())
	if err != nil {
		b.Fatal(err)
	}
	go func() { _ = server.Serve(listener) }()
	_, _ = io.Copy(io.Discard, os.Stdin)
}
