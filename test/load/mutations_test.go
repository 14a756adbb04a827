package load_test

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"

	"github.com/slim-cp/slim-cp/cluster"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

var mutationsTime = flag.Duration("mutations.time", 5*time.Second, "how long BenchmarkMutations measures each system")

// valueBytes is the size of what one mutation writes.
const valueBytes = 200

// BenchmarkMutations measures, in one run, durable mutations through three members
// with the callers spread over all of them: commands as the streams of nodes propose
// them, operators' calls over gRPC, and the Raft library alone and behind gRPC. With
// "-args -before DIR -etcd etcd" it also measures operators' calls of older binaries and
// etcd's puts of the same size, and reports the ratios of the operators' rate to theirs.
func BenchmarkMutations(b *testing.B) {
	for _, callers := range []int{64, 256} {
		measure := func(name string, start func(*testing.B) []mutator, others map[string]float64) (rate float64) {
			b.Run(fmt.Sprintf("%s/callers=%d", name, callers), func(b *testing.B) {
				rate = measureMutations(b, start(b), callers)
				for name, other := range others {
					if other > 0 { // The pattern of -bench may have left it out.
						b.ReportMetric(rate/other, "rate/"+name)
					}
				}
			})
			return rate
		}
		measure("library", startLibrary, nil)
		measure("commands", startCommands, nil)
		measure("bare", startBare, nil)
		others := map[string]float64{}
		if *olderBinaries != "" {
			others["before"] = measure("before", startOlderOperators, nil)
		}
		if *etcdBinary != "" {
			others["etcd"] = measure("etcd", startEtcd, nil)
		}
		measure("operators", startOperators, others)
	}
}

// measureMutations reports the rate, which it returns, and the processor time of a mutation.
func measureMutations(b *testing.B, members []mutator, callers int) float64 {
	b.Helper()
	mutateFor(b, members, callers, time.Second) // warm
	own, children := process.FamilySeconds(b)
	rate := mutateFor(b, members, callers, *mutationsTime)
	ownAfter, childrenAfter := process.FamilySeconds(b)
	for b.Loop() { //nolint:revive // the rate is measured once, over a time of its own
	}
	b.ReportMetric(rate, "mutations/s")
	b.ReportMetric((childrenAfter-children)*1000/rate/mutationsTime.Seconds(), "servers-cpu-ms/op")
	b.ReportMetric((ownAfter-own)*1000/rate/mutationsTime.Seconds(), "own-cpu-ms/op")
	b.ReportMetric(0, "ns/op")
	return rate
}

// mutator writes through one member: the caller's own key, again and again.
type mutator func(ctx context.Context, caller int, value []byte) error

// mutateFor returns how many mutations a second the callers get done.
func mutateFor(b *testing.B, members []mutator, callers int, period time.Duration) float64 {
	b.Helper()
	ctx, cancel := context.WithTimeout(b.Context(), period+30*time.Second)
	defer cancel()
	var done atomic.Int64
	var failed atomic.Pointer[error]
	var running sync.WaitGroup
	began := time.Now()
	for caller := range callers {
		running.Go(func() {
			value := make([]byte, valueBytes)
			for i := range value {
				value[i] = 'a' + byte(caller+i)%26
			}
			for time.Since(began) < period {
				value[0]++
				value[0] = 'a' + value[0]%26
				if err := members[caller%len(members)](ctx, caller, value); err != nil {
					failed.CompareAndSwap(nil, &err)
					return
				}
				done.Add(1)
			}
		})
	}
	running.Wait()
	if err := failed.Load(); err != nil {
		b.Fatal(*err)
	}
	return float64(done.Load()) / time.Since(began).Seconds()
}

// sharedSecret lets operators set groups' secrets.
const sharedSecret = "topology: {registration_auth: {type: shared_secret}}\n"

// startOperators runs three slim-cp processes; a mutation sets a group's secret.
func startOperators(b *testing.B) []mutator {
	b.Helper()
	return secretSetters(formCluster(b, defaultTimings, sharedSecret))
}

func startOlderOperators(b *testing.B) []mutator {
	b.Helper()
	return secretSetters(formClusterOf(b, process.Binaries(*olderBinaries), defaultTimings, sharedSecret))
}

func secretSetters(members []*member) []mutator {
	var mutators []mutator
	for _, m := range members {
		client := controlplanepb.NewControlPlaneServiceClient(m.conn)
		mutators = append(mutators, func(ctx context.Context, caller int, value []byte) error {
			_, err := client.AddDomain(ctx, &controlplanepb.AddDomainRequest{
				DomainName: fmt.Sprintf("group-%d", caller), Secret: string(value),
			})
			return err
		})
	}
	return mutators
}

func dial(b *testing.B, address string) *grpc.ClientConn {
	b.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = conn.Close() })
	return conn
}

// startCommands runs three replicas in this process; a mutation is a command of the
// same size.
func startCommands(b *testing.B) []mutator {
	b.Helper()
	var replicas []*cluster.Replica
	var first string
	for i := range 3 {
		address := process.Loopback(process.FreePort(b))
		r := startReplica(b, hclog.NewNullLogger(), sharedSecret+fmt.Sprintf("cluster: {name: cp-%d, data_dir: %q, endpoint: %q, %s}",
			i+1, filepath.Join(b.TempDir(), "data"), address, defaultTimings))
		b.Cleanup(func() { r.stop(b) })
		var err error
		if replicas = append(replicas, r.Replica); i == 0 {
			first, err = address, r.Replica.Init(b.Context())
		} else {
			err = r.Replica.Join(b.Context(), first)
		}
		if err != nil {
			b.Fatal(err)
		}
		r.waitServing(b)
	}
	poll(b, "three voters", func(ctx context.Context) bool { return replicas[2].Status(ctx).FailureTolerance == 1 })
	var mutators []mutator
	for _, replica := range replicas {
		mutators = append(mutators, func(ctx context.Context, caller int, value []byte) error {
			result, err := replica.Propose(ctx, &slimcppb.Command{Payload: &slimcppb.Command_AddGroup{AddGroup: &slimcppb.AddGroup{
				Secret: &slimcppb.GroupSecret{Group: fmt.Sprintf("group-%d", caller), Secret: value}, MayRevive: true,
			}}})
			if err == nil {
				err = result.Err
			}
			return err
		})
	}
	return mutators
}

// rawCodec passes encoded messages through, so that etcd's API needs no schema.
type rawCodec struct{}

func (rawCodec) Name() string                        { return "proto" }
func (rawCodec) Marshal(message any) ([]byte, error) { return *message.(*[]byte), nil }
func (rawCodec) Unmarshal(data []byte, message any) error {
	*message.(*[]byte) = append([]byte(nil), data...)
	return nil
}

var _ encoding.Codec = rawCodec{}

// startLibrary runs three replicas of the library alone, set up as it is here; only
// the leader takes writes.
func startLibrary(b *testing.B) []mutator {
	b.Helper()
	var replicas []*raft.Raft
	var servers []raft.Server
	for range 3 {
		address := process.Loopback(process.FreePort(b))
		replica := openLibrary(b, address, b.TempDir())
		replicas = append(replicas, replica)
		servers = append(servers, raft.Server{ID: raft.ServerID(address), Address: raft.ServerAddress(address)})
	}
	if err := replicas[0].BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil {
		b.Fatal(err)
	}
	var leader *raft.Raft
	poll(b, "a leader", func(context.Context) bool {
		for _, replica := range replicas {
			if replica.State() == raft.Leader {
				leader = replica
			}
		}
		return leader != nil
	})
	return []mutator{func(_ context.Context, _ int, value []byte) error {
		return leader.Apply(append([]byte(nil), value...), 10*time.Second).Error()
	}}
}

// openLibrary starts one replica of the library. Its id is its address.
func openLibrary(b *testing.B, address, folder string) *raft.Raft {
	b.Helper()
	transport, err := raft.NewTCPTransport(address, nil, 3, time.Second, nil)
	if err != nil {
		b.Fatal(err)
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{
		Path:        filepath.Join(folder, "raft.db"),
		BoltOptions: &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType},
	})
	if err != nil {
		b.Fatal(err)
	}
	logs, err := raft.NewLogCache(256, bolt)
	if err != nil {
		b.Fatal(err)
	}
	config := raft.DefaultConfig()
	config.LocalID, config.Logger, config.BatchApplyCh = raft.ServerID(address), hclog.NewNullLogger(), true
	config.MaxAppendEntries = 256
	replica, err := raft.NewRaft(config, &raft.MockFSM{}, logs, bolt, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		_ = replica.Shutdown().Error()
		_ = bolt.Close()
	})
	return replica
}
