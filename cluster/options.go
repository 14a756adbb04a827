package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"time"

	"github.com/hashicorp/raft"

	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/fsm"
)

const (
	// defaultDeadline bounds a call whose context has no deadline.
	defaultDeadline = 10 * time.Second
	// defaultSnapshotThreshold is the number of entries after a snapshot that
	// makes the next one due.
	defaultSnapshotThreshold = 8192
	// snapshotInterval is how often raft looks whether a snapshot is due; it
	// draws between one and two of it.
	snapshotInterval = 30 * time.Second
	// trailingLogs entries stay in the log after a snapshot (protocol X6). With
	// few of them a follower can be sent snapshots for ever (hashicorp/raft#697).
	trailingLogs = 100_000
	// trailingLogsInMemory entries stay in an in-memory log: nobody will ever
	// read them.
	trailingLogsInMemory = 1024
	// cachedEntries of the log are kept in memory for the other replicas.
	cachedEntries = 256
	// commitTimeout bounds how late followers learn of the last commit when
	// nothing follows it.
	commitTimeout = 20 * time.Millisecond
	// minTiming is the library's lower bound of each of its timeouts.
	minTiming = 5 * time.Millisecond
	// storeLimit is how long one write to the disk may take before the replica
	// counts as failed.
	storeLimit = 10 * time.Second
)

// Timings are Raft's timeouts, each at least 5 ms. For replicas in one region
// 500, 500 and 400 ms are a good choice.
type Timings struct {
	// Heartbeat is how long a follower waits for its leader; it draws between
	// one and two of it.
	Heartbeat time.Duration
	// Election is a candidate's retry; at least Heartbeat.
	Election time.Duration
	// LeaderLease is how long a leader goes on without a quorum; at most
	// Heartbeat.
	LeaderLease time.Duration
}

// loneTimings are a lone replica's: nobody else can win its election, so it
// need not wait long before it holds it.
var loneTimings = Timings{
	Heartbeat:   100 * time.Millisecond,
	Election:    100 * time.Millisecond,
	LeaderLease: 100 * time.Millisecond,
}

// peerTimings are good for replicas in one region.
var peerTimings = Timings{
	Heartbeat:   500 * time.Millisecond,
	Election:    500 * time.Millisecond,
	LeaderLease: 400 * time.Millisecond,
}

// Options configure a replica.
type Options struct {
	// Name is the operator's name of the replica: up to 63 letters, digits, dots,
	// hyphens and underscores. The replica id is drawn from it once.
	Name string
	// Version of the binary, for people.
	Version string
	// DataDir holds the log, the snapshots and the identity. Empty: everything
	// is in memory and lost when the process ends.
	DataDir string
	// Timings default to short ones for a lone replica, which has no rival, and
	// to 500, 500 and 400 ms for one of several.
	Timings Timings
	// Peers make the replica one of several. Nil: it is alone.
	Peers *Peers
	// SnapshotThreshold is the number of log entries between snapshots, 8192 if
	// it is 0.
	SnapshotThreshold uint64
	// MaxLogBytes bounds the entries of the log together (protocol X6). 0 stands for
	// 256 MiB, or for 64 MiB in memory; less than 32 MiB is refused.
	MaxLogBytes uint64
	// EncryptionKeys are the ids of the keys with which this replica can decrypt secrets.
	EncryptionKeys []string
	// ImportSecret converts the secrets of a snapshot that is restored; nil: they stay.
	ImportSecret fsm.SecretImporter
	// Now is the clock that stamps commands (protocol D6), time.Now if nil.
	Now func() time.Time
	// MemoryLimit returns the bytes that this process may use, 0 if no limit is known. It may be nil.
	MemoryLimit func() int64

	// Set by tests only.
	wrapLogs   func(raft.LogStore) raft.LogStore
	wrapStable func(raft.StableStore) raft.StableStore
	// wrapTransport is for replicas of a cluster.
	wrapTransport func(raftnet.Transport) raftnet.Transport
	trailingLogs  uint64
	maxLogBytes   uint64        // if not 0, instead of MaxLogBytes
	commitTimeout time.Duration // if not 0, instead of the constant
	// lookup returns the IP addresses of a name; nil: the system does, unless Peers.Dial is set.
	lookup func(ctx context.Context, host string) ([]string, error)
	// logSizePeriod of the look at the log's size.
	logSizePeriod time.Duration
	// checkpointPeriod of the comparison of states.
	checkpointPeriod time.Duration
	// schema of a new cluster, the store's newest if it is 0.
	schema uint32
	// failpoints that tests switch off, to see the fault that each is for.
	without failpoints
}

// failpoints are what keeps public faults of the library away; true switches one
// off.
type failpoints struct {
	mainLoopHeartbeats bool // hashicorp/raft#695
	singleFlight       bool // hashicorp/raft#612
	readConfirmation   bool // VerifyLeader counts non-voters and old answers
	earlyElections     bool // The replica does not answer MayStand, like one of 0.4.0.
}

var replicaName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

var replicaID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}-[0-9a-f]{8}$`)

// withDefaults returns the options with all defaults filled in, or an error
// that names the option, its value and what is accepted.
func (o Options) withDefaults() (Options, error) {
	if !replicaName.MatchString(o.Name) {
		return o, fmt.Errorf("replica name %q: must be 1 to 63 letters, digits, '.', '-' or '_' and start with a letter or digit", o.Name)
	}
	if o.Peers != nil {
		if err := o.withPeers(); err != nil {
			return o, err
		}
		o.Timings = cmp.Or(o.Timings, peerTimings)
	}
	o.Timings = cmp.Or(o.Timings, loneTimings)
	if t := o.Timings; t.LeaderLease < minTiming || t.Heartbeat < t.LeaderLease || t.Election < t.Heartbeat {
		return o, fmt.Errorf("raft timings heartbeat %s, election %s, leader lease %s: must be %s <= lease <= heartbeat <= election",
			t.Heartbeat, t.Election, t.LeaderLease, minTiming)
	}
	o.SnapshotThreshold = cmp.Or(o.SnapshotThreshold, defaultSnapshotThreshold)
	o.checkpointPeriod = cmp.Or(o.checkpointPeriod, checkpointPeriod)
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.DataDir == "" {
		o.trailingLogs = cmp.Or(o.trailingLogs, trailingLogsInMemory)
	}
	o.trailingLogs = cmp.Or(o.trailingLogs, trailingLogs)
	o.logSizePeriod = cmp.Or(o.logSizePeriod, logSizePeriod)
	switch {
	case o.maxLogBytes != 0:
		o.MaxLogBytes = o.maxLogBytes
	case o.MaxLogBytes == 0 && o.DataDir == "":
		o.MaxLogBytes = defaultMaxLogBytesInMemory
	case o.MaxLogBytes == 0:
		o.MaxLogBytes = defaultMaxLogBytes
	case o.MaxLogBytes < minMaxLogBytes:
		return o, fmt.Errorf("max log bytes %d: must be at least %d", o.MaxLogBytes, minMaxLogBytes)
	}
	return o, nil
}

// withPeers checks what makes the replica one of several.
func (o Options) withPeers() error {
	host, port, err := net.SplitHostPort(o.Peers.Advertise)
	switch {
	case err != nil || host == "" || port == "" || port == "0":
		return fmt.Errorf("advertised address %q: must be HOST:PORT", o.Peers.Advertise)
	case net.ParseIP(host) != nil && net.ParseIP(host).IsUnspecified():
		return fmt.Errorf("advertised address %q: must be one that the other replicas can reach", o.Peers.Advertise)
	case o.DataDir == "":
		return fmt.Errorf("a replica of a cluster needs a data directory (protocol X6)")
	case o.Peers.Listener == nil:
		return errors.New("a replica of a cluster needs a listener for the cluster port")
	}
	return nil
}

// Peers connect a replica with the others of its cluster.
type Peers struct {
	// Listener is that of the cluster port. The replica closes it.
	Listener net.Listener
	// Advertise is the HOST:PORT at which the others reach this replica: a name
	// rather than an address, since it is resolved for each connection.
	Advertise string
	// OperatorPort is the TCP port for operators, which only messages use; "" if there is none.
	OperatorPort string
	// ServerTLS and ClientTLS are mutual; both nil: plaintext. ClientTLS returns the
	// settings of the next connection, nil while there is no certificate to show.
	ServerTLS *tls.Config
	ClientTLS func() *tls.Config
	// Identity binds the certificates to the replicas that use them.
	Identity PeerIdentity
	// BootstrapExpect replicas, found through Join, form a cluster on their own.
	// 0: the replica waits for Init or Join.
	BootstrapExpect int
	// Join are HOST:PORT of members or members to be.
	Join []string
	// StrictInit refuses Init unless every address of Join answers.
	StrictInit bool
	Autopilot  Autopilot
	// Dial opens a TCP connection; nil: the system's.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Memory is for the calls of other replicas; nil: as much as without a limit of memory.
	Memory *budget.Memory
	// MaxHandshakes bounds the connections that nobody has been recognised on yet; 0:
	// 1024.
	MaxHandshakes int
}

// PeerIdentity binds a replica's certificate to the name in its id. Without it
// whoever has a certificate of the cluster's authority may speak for any replica.
type PeerIdentity struct {
	Mode IdentityMode
	// Names are DNS names or URIs of which a certificate has to hold one. {name} is
	// the name in the replica's id. They are compared as a whole, without regard to
	// case; the certificate's common name and wildcards do not count.
	Names []string
}

// IdentityMode says what becomes of a replica whose certificate does not bear its name.
type IdentityMode string

// Modes. The zero value is IdentityOff.
const (
	IdentityOff     IdentityMode = ""        // its certificate is not looked at
	IdentityWarn    IdentityMode = "warn"    // the log names it
	IdentityRequire IdentityMode = "require" // it is refused
)
