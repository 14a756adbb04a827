package load_test

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

var etcdBinary = flag.String("etcd", "", "name or path of an etcd that the benchmarks compare with")

// These are the numbers of the fields of etcd's API that the benchmarks use.
const (
	putKey, putValue           protowire.Number = 1, 2
	statusHeader, statusLeader protowire.Number = 1, 4
	headerMember               protowire.Number = 2
)

// etcdMember is a process of etcd with a client's connection.
type etcdMember struct {
	*process.Process
	spec process.Spec
	conn *grpc.ClientConn
	// peerAddress is where it listens for the other members.
	peerAddress string
}

func (m *etcdMember) call(ctx context.Context, method string, request []byte) (answer []byte, err error) {
	err = m.conn.Invoke(ctx, "/etcdserverpb."+method, &request, &answer, grpc.ForceCodec(rawCodec{}), grpc.WaitForReady(true))
	return answer, err
}

// put is a mutator.
func (m *etcdMember) put(ctx context.Context, caller int, value []byte) error {
	put := protowire.AppendTag(nil, putKey, protowire.BytesType)
	put = protowire.AppendString(put, fmt.Sprintf("group-%d", caller))
	put = protowire.AppendTag(put, putValue, protowire.BytesType)
	_, err := m.call(ctx, "KV/Put", protowire.AppendBytes(put, value))
	return err
}

func (m *etcdMember) leads(ctx context.Context) bool {
	status, err := m.call(ctx, "Maintenance/Status", nil)
	header, _ := protowire.ConsumeBytes(field(status, statusHeader))
	leader := field(status, statusLeader)
	return err == nil && leader != nil && slices.Equal(leader, field(header, headerMember))
}

// field returns the encoded value of a field of a message, nil if it has none.
func field(message []byte, wanted protowire.Number) []byte {
	for {
		number, _, length := protowire.ConsumeField(message)
		if length < 0 {
			return nil
		}
		if number == wanted {
			return message[protowire.SizeTag(number):length]
		}
		message = message[length:]
	}
}

// formEtcd runs a cluster of etcd with its defaults. It takes no disks, or one for each member.
func formEtcd(b *testing.B, disks ...*syncs.SlowDisk) []*etcdMember {
	b.Helper()
	return formEtcdWith(b, nil, disks...)
}

// formEtcdWith is formEtcd with mTLS between the members, unless ca is nil.
func formEtcdWith(b *testing.B, ca *authority.Authority, disks ...*syncs.SlowDisk) []*etcdMember {
	b.Helper()
	scheme := "http://"
	if ca != nil {
		scheme = "https://"
	}
	binary, err := exec.LookPath(*etcdBinary)
	if err != nil {
		b.Fatal(err)
	}
	var names, peers, initial []string
	for i := range *clusterSize {
		names = append(names, fmt.Sprintf("e%d", i))
		peers = append(peers, scheme+process.Loopback(process.FreePort(b)))
		initial = append(initial, names[i]+"="+peers[i])
	}
	var members []*etcdMember
	for i, name := range names {
		client := process.Loopback(process.FreePort(b))
		spec := process.Spec{Name: name, Path: binary, Args: []string{
			"--name", name, "--data-dir", filepath.Join(b.TempDir(), "etcd"), "--log-level", "error",
			"--listen-client-urls", "http://" + client, "--advertise-client-urls", "http://" + client,
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
			"--initial-cluster", strings.Join(initial, ","), "--initial-cluster-state", "new",
		}}
		if ca != nil {
			ca.Issue(b, name)
			spec.Args = append(spec.Args, "--peer-cert-file", ca.Path(name+".pem"), "--peer-key-file", ca.Path(name+".key"),
				"--peer-trusted-ca-file", ca.CA(), "--peer-client-cert-auth")
		}
		if disks != nil {
			spec.Starter = disks[i].Start
		}
		members = append(members, &etcdMember{
			Process: process.Start(b, spec), spec: spec, conn: dial(b, client), peerAddress: strings.TrimPrefix(peers[i], scheme),
		})
	}
	waitEtcd(b, members)
	return members
}

// waitEtcd waits until every member takes a put.
func waitEtcd(b *testing.B, members []*etcdMember) {
	b.Helper()
	poll(b, "etcd answers", func(ctx context.Context) bool {
		return !slices.ContainsFunc(members, func(m *etcdMember) bool { return m.put(ctx, 0, []byte("x")) != nil })
	})
}

func startEtcd(b *testing.B) []mutator {
	b.Helper()
	return putters(formEtcd(b))
}

func putters(members []*etcdMember) []mutator {
	var mutators []mutator
	for _, m := range members {
		mutators = append(mutators, m.put)
	}
	return mutators
}

// failOverEtcd is failOver for etcd.
func failOverEtcd(b *testing.B, members []*etcdMember, fault fault) time.Duration {
	b.Helper()
	var writes []time.Duration
	for b.Loop() {
		for len(writes) < *leaderChanges {
			var at int
			poll(b, "a leader of etcd", func(ctx context.Context) bool {
				at = slices.IndexFunc(members, func(m *etcdMember) bool { return m.leads(ctx) })
				return at >= 0
			})
			leader, began := members[at], time.Now()
			fault.strike(b, leader.Process)
			first, ok := firstChange(b.Context(), failoverTime, slices.Delete(putters(members), at, at+1)...)
			if !ok {
				b.Fatal("no member of etcd answered a put")
			}
			writes = append(writes, first.Sub(began))
			leader.Kill(b)
			leader.Process = process.Start(b, leader.spec)
			waitEtcd(b, members)
		}
	}
	return reportTimes(b, "write", writes)
}
