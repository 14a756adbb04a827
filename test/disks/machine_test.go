//go:build disks

package disks_test

import (
	"cmp"
	"context"
	"encoding/json"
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
	identityName  = "identity.json"
)

// machine is a replica with its disk, and an operator's connection to it.
type machine struct {
	*process.Replica
	name   string
	folder string // the disk, which contains the data directory

	// These settings of the cluster section are for the next start.
	raft      string
	security  string
	otherKeys []string

	cluster slimcppb.ClusterServiceClient
	control controlplanepb.ControlPlaneServiceClient

	harm    judge.Harm
	started bool               // true from a start until the test ends the process or cuts the power
	runs    []*process.Process // all its processes so far
	// staysDown is true if the case itself starts the replica again after a stop.
	staysDown bool
	// unopened lists the directory that has taken the place of the one which the process has opened. It is
	// nil if there is none.
	unopened listing
	// judgedFolders are the folders of its repairs that the judge has accepted.
	judgedFolders []string
}

func (x *trial) newMachine(member process.Member) *machine {
	m := &machine{name: member.Name, folder: filepath.Join(x.folder, member.Name), raft: usualTimeouts, security: "insecure: true"}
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
	keys := []string{m.security, "autopilot: {stabilization_time: 300ms}", "raft: {" + m.raft + "}"}
	m.Member.Section = strings.Join(append(keys, m.otherKeys...), ", ")
	m.Configure(x.t, m.Member)
}

// discovery is how a replica with an empty disk finds its cluster.
type discovery string

const (
	byOperator  discovery = "no join list"
	byJoinList  discovery = "a join list"
	byBootstrap discovery = "bootstrap_expect"
)

// setDiscovery configures cp-1 to cp-4 for their next starts.
func (x *trial) setDiscovery(d discovery) {
	x.note("the replicas have %s", d)
	for _, m := range x.machines {
		if d != byOperator {
			m.otherKeys = append(m.otherKeys, fmt.Sprintf("join: [%q, %q, %q]", x.cp1.Cluster, x.cp2.Cluster, x.cp3.Cluster))
		}
		if d == byBootstrap {
			m.otherKeys = append(m.otherKeys, "bootstrap_expect: 3")
		}
	}
}

// start starts replicas, and does not wait for them.
func (x *trial) start(machines ...*machine) {
	for _, m := range machines {
		m.unopened = nil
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
			x.checkUnopened(m)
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

// identity is a part of the file identity.json.
type identity struct {
	ReplicaID string `json:"replica_id"`
	ClusterID string `json:"cluster_id"`
}

// identityIn returns the identity in a folder. It is empty if the file is missing or cannot be decoded.
func identityIn(folder string) (found identity) {
	if content, err := os.ReadFile(filepath.Join(folder, identityName)); err != nil || json.Unmarshal(content, &found) != nil {
		return identity{}
	}
	return found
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
func (x *trial) hasNewSnapshot(m *machine) bool { return x.hasNewSnapshotIn(m.Member.DataDir) }

func (x *trial) hasNewSnapshotIn(dataDir string) bool {
	position := func(name string) string { return name[:max(0, strings.LastIndex(name, "-"))] }
	old := snapshotsIn(filepath.Join(x.image.folder, x.cp3.name))
	return slices.ContainsFunc(snapshotsIn(dataDir), func(name string) bool {
		return !slices.ContainsFunc(old, func(known string) bool { return position(known) == position(name) })
	})
}
