//go:build disks

package disks_test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// Settings of Raft. A case passes whoever is elected, so the timeouts only decide how long it takes.
const (
	usualTimeouts  = "heartbeat_timeout: 1s, leader_lease_timeout: 1s"
	loneTimeouts   = "heartbeat_timeout: 100ms"                        // too short for a replica that others join
	reluctant      = "heartbeat_timeout: 4s, leader_lease_timeout: 1s" // lets the others win an election
	eagerSnapshots = usualTimeouts + ", snapshot_threshold: 8"
	smallLog       = usualTimeouts + ", max_log_bytes: 33554432"

	// raftSnapshotPeriod is the longest time after which Raft checks its snapshot_threshold.
	raftSnapshotPeriod = time.Minute
)

// Names in a data directory.
const (
	logName       = "raft.db"
	snapshotsName = "snapshots"
	committedName = "committed"
)

// machine is a replica with its disk, and an operator's connection to it.
type machine struct {
	*process.Replica
	name   string
	folder string // the disk, which contains the data directory
	raft   string // the settings for the next start

	cluster slimcppb.ClusterServiceClient
	control controlplanepb.ControlPlaneServiceClient

	harm    judge.Harm
	started bool               // true from a start until the test ends the process or cuts the power
	runs    []*process.Process // all its processes so far
}

func (x *trial) newMachine(member process.Member) *machine {
	m := &machine{name: member.Name, folder: filepath.Join(x.folder, member.Name), raft: usualTimeouts}
	x.must(os.Mkdir(m.folder, 0o700))
	member.DataDir = filepath.Join(m.folder, "data")
	m.Replica = process.NewMember(x.t, binaries, member)
	m.LogLines, m.Starter = 8, x.power.starter(m)
	m.configure(x)

	conn, err := grpc.NewClient("passthrough:///"+m.Northbound,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: pollPeriod, Multiplier: 1, MaxDelay: pollPeriod}, MinConnectTimeout: *patience,
		}))
	x.must(err)
	x.t.Cleanup(func() { _ = conn.Close() })
	m.cluster, m.control = slimcppb.NewClusterServiceClient(conn), controlplanepb.NewControlPlaneServiceClient(conn)
	return m
}

func (m *machine) configure(x *trial) {
	m.Member.Section = fmt.Sprintf("insecure: true, autopilot: {stabilization_time: 300ms}, raft: {%s}", m.raft)
	m.Configure(x.t, m.Member)
}

// start starts replicas, and does not wait for them.
func (x *trial) start(machines ...*machine) {
	for _, m := range machines {
		m.configure(x)
		m.Launch(x.t)
		m.started, m.runs = true, append(m.runs, m.Process)
	}
}

// stop kills replicas. Their disks keep everything.
func (x *trial) stop(machines ...*machine) {
	x.supervise()
	for _, m := range machines {
		if m.started {
			m.started = false
			m.Kill(x.t)
		}
	}
}

func (m *machine) runsNow() bool { return m.started && !m.Exited() }

// setAside returns the folders that its repairs have made.
func (m *machine) setAside() []string {
	return must.Value(filepath.Glob(filepath.Join(m.Member.DataDir, "set-aside-*")))
}

func (m *machine) asksForRepair() bool {
	return slices.ContainsFunc(outputOf(m.Process), func(line string) bool { return strings.Contains(line, asksForRepair) })
}

func outputOf(p *process.Process) []string {
	var output []string
	for _, line := range p.Lines() {
		output = append(output, line.Text)
	}
	return output
}

// status returns what a replica says of the cluster, and its own row in that. The row is nil unless it
// is a member.
func (m *machine) status(ctx context.Context) (*slimcppb.ClusterStatusResponse, *slimcppb.ReplicaStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	status, err := m.cluster.ClusterStatus(ctx, &slimcppb.ClusterStatusRequest{})
	for _, row := range status.GetReplicas() {
		if row.GetReplicaId() == status.GetReplicaId() {
			return status, row, nil
		}
	}
	return status, nil, err
}

// snapshotsIn returns the names of the finished snapshots of a data directory, the newest last.
func snapshotsIn(dataDir string) []string {
	entries, _ := os.ReadDir(filepath.Join(dataDir, snapshotsName)) // Without the folder there are none.
	var names []string
	for _, entry := range entries {
		if entry.IsDir() && filepath.Ext(entry.Name()) == "" {
			names = append(names, entry.Name())
		}
	}
	writtenAt := func(name string) string { return name[strings.LastIndex(name, "-")+1:] } // TERM-INDEX-MILLISECONDS
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(writtenAt(a), writtenAt(b)) })
	return names
}

// hasNewSnapshot reports whether a replica has a snapshot that no disk of the image has.
func (x *trial) hasNewSnapshot(m *machine) bool {
	position := func(name string) string { return name[:max(0, strings.LastIndex(name, "-"))] }
	old := snapshotsIn(filepath.Join(x.image.folder, x.cp3.name))
	return slices.ContainsFunc(snapshotsIn(m.Member.DataDir), func(name string) bool {
		return !slices.ContainsFunc(old, func(known string) bool { return position(known) == position(name) })
	})
}
