package northbound

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Reader reads the replicated state. cluster.Replica implements it.
type Reader interface {
	// Read returns a view of the state that includes every command answered before the call (protocol
	// X2). It blocks until the leader has confirmed that this replica is up to date, or the context
	// ends.
	Read(ctx context.Context) (*fsm.View, error)
	// View returns what this replica has applied so far. It never blocks.
	View() *fsm.View
}

// NodeLister queries connected nodes for their own tables. Calls block until the node has answered or
// the context ends. The caller owns the entries. The operator sees the text of any error but a context
// error, so the text should name the node and say what keeps it from answering.
type NodeLister interface {
	ListConnections(ctx context.Context, nodeID string) ([]*controllerpb.ConnectionEntry, error)
	ListRoutes(ctx context.Context, nodeID string) ([]*controllerpb.RouteEntry, error)
}

// Options has the dependencies and settings of a Service.
type Options struct {
	Reader   Reader
	Proposer Proposer
	Nodes    NodeLister
	// Cluster is the cluster that the replica is part of, or nil if there is none.
	Cluster Cluster
	// WhileQuorum returns a context that also ends, with the reason as its cause, when no leader can be
	// elected. If it is nil, a lost quorum is never detected.
	WhileQuorum func(context.Context) (context.Context, context.CancelFunc)
	// HearsLeader reports whether the replica is in contact with a leader. If it is nil, it always is.
	HearsLeader func() bool
	// Findings returns warnings about this replica, to be shown beside the cluster's status. It may be nil.
	Findings func() []cluster.Finding
	// Provisional returns the full ids of the nodes that are connected to this replica, but whose
	// registration is not in the replicated state yet (protocol S6). If it is nil, there are none.
	Provisional func() []string
	// Sidecars returns what the sidecar behind a node's registration has reported about itself, or nil.
	// The function itself may be nil.
	Sidecars func(fsm.SessionName) *slimcppb.SidecarReport
	// Traffic returns the traffic that the sidecar behind a node's registration has counted on its
	// links, or nil. The function itself may be nil.
	Traffic func(fsm.SessionName) *slimcppb.TrafficReport
	// TrustReplicas is true if only members of the cluster can forward calls, so that the caller
	// identities in those calls are trusted.
	TrustReplicas bool
	// CannotInvite is the reason why no southbound listener of this replica redeems invitations, or
	// empty if one does.
	CannotInvite string
	// InMemoryByDefault is true if the state ends with the process, and the operator has not chosen that.
	InMemoryByDefault bool
	// Memory is the memory budget for large responses from other replicas. If it is nil, the default
	// for a process without a memory limit applies.
	Memory *budget.Memory
	// Keyring encrypts secrets before they are proposed.
	Keyring keyring.Keyring
	// Monitor serves watches, logs and diagnostics. Nil: they are not served.
	Monitor *Monitor
	Limits  Limits
	Logger  hclog.Logger
	// Changes gets a line for each change; if it is nil, Logger does. Denials gets a line for each
	// denied call, in addition to Logger. Neither may block.
	Changes, Denials hclog.Logger
	// Now returns the current time. If it is nil, time.Now is used.
	Now func() time.Time
}

// Service implements controlplanepb.ControlPlaneServiceServer, slimcppb.ClusterServiceServer,
// slimcppb.FleetServiceServer, slimcppb.SiteServiceServer and slimcppb.MonitorServiceServer.
// It may be used by any number of goroutines.
type Service struct {
	controlplanepb.UnimplementedControlPlaneServiceServer
	slimcppb.UnimplementedClusterServiceServer
	slimcppb.UnimplementedMonitorServiceServer
	slimcppb.UnimplementedFleetServiceServer
	slimcppb.UnimplementedSiteServiceServer
	slimcppb.UnimplementedSidecarServiceServer
	slimcppb.UnimplementedAccessServiceServer
	slimcppb.UnimplementedSidecarListServiceServer
	slimcppb.UnimplementedTrafficServiceServer
	slimcppb.UnimplementedRowServiceServer
	slimcppb.UnimplementedChangeServiceServer

	reader               Reader
	proposer             Proposer
	nodes                NodeLister
	cluster              Cluster
	whileQuorum          func(context.Context) (context.Context, context.CancelFunc)
	hearsLeader          func() bool
	replicaWarnings      func() []cluster.Finding
	listUncommittedNodes func() []string
	sidecarReportOf      func(fsm.SessionName) *slimcppb.SidecarReport
	trafficReportOf      func(fsm.SessionName) *slimcppb.TrafficReport
	trustReplicas        bool
	whyCannotInvite      string
	isInMemoryByDefault  bool
	redeemQuota          *budget.Quota
	changeTurns          *budget.Quota
	responseMemory       *budget.Memory
	logger               hclog.Logger
	auditLog             hclog.Logger
	denialLog            hclog.Logger
	keyring              keyring.Keyring
	limits               Limits
	overLimitCounter     *prometheus.CounterVec
	denialCount          atomic.Uint64
	// lastSecretsWarning is the text of the last warning about unsafe secrets.
	lastSecretsWarning atomic.Value
	// saveSemaphore has one element for each snapshot that is being sent to an operator.
	saveSemaphore chan struct{}
	now           func() time.Time

	monitor                                    *Monitor
	watchQuota, hostWatchQuota, debugCallQuota *budget.Quota
}

// NewService returns the operator API over a replica.
func NewService(options Options) *Service {
	s := &Service{
		reader:               options.Reader,
		proposer:             options.Proposer,
		nodes:                options.Nodes,
		cluster:              options.Cluster,
		whileQuorum:          options.WhileQuorum,
		hearsLeader:          options.HearsLeader,
		replicaWarnings:      options.Findings,
		listUncommittedNodes: options.Provisional,
		sidecarReportOf:      options.Sidecars,
		trafficReportOf:      options.Traffic,
		trustReplicas:        options.TrustReplicas,
		whyCannotInvite:      options.CannotInvite,
		isInMemoryByDefault:  options.InMemoryByDefault,
		redeemQuota:          budget.NewQuota(maxRedeeming),
		changeTurns:          budget.NewQuota(1),
		responseMemory:       cmp.Or(options.Memory, budget.NewAnswersMemory(0)),
		logger:               cmp.Or(options.Logger, hclog.NewNullLogger()),
		now:                  options.Now,
		denialLog:            cmp.Or(options.Denials, hclog.NewNullLogger()),
		keyring:              options.Keyring,
		limits:               options.Limits,
		overLimitCounter:     metrics.NewCounterVec("northbound", "limited_total", "Calls refused because too many were in flight.", "limit", limitCalls, limitHostCalls),
		saveSemaphore:        make(chan struct{}, maxSaves),
		monitor:              options.Monitor,
		watchQuota:           budget.NewQuota(maxWatches),
		hostWatchQuota:       budget.NewQuota(maxHostWatches),
		debugCallQuota:       budget.NewQuota(maxDebugCalls),
	}
	if s.listUncommittedNodes == nil {
		s.listUncommittedNodes = func() []string { return nil }
	}
	if s.whileQuorum == nil {
		s.whileQuorum = context.WithCancel
	}
	s.auditLog = cmp.Or(options.Changes, s.logger.Named("audit"))
	if s.now == nil {
		s.now = time.Now
	}
	return s
}

// RegisterPeerServices adds the services to a replica's cluster port, for calls that other replicas forward.
func (s *Service) RegisterPeerServices(registrar grpc.ServiceRegistrar) {
	slimcppb.RegisterNodeListServiceServer(registrar, nodeListServer{service: s})
	s.register(authorizingRegistrar{registrar, s, s.forwardedCaller})
}

func (s *Service) register(registrar grpc.ServiceRegistrar) {
	controlplanepb.RegisterControlPlaneServiceServer(registrar, s)
	slimcppb.RegisterSidecarServiceServer(registrar, s)
	slimcppb.RegisterSidecarListServiceServer(registrar, s)
	slimcppb.RegisterTrafficServiceServer(registrar, s)
	slimcppb.RegisterRowServiceServer(registrar, s)
	slimcppb.RegisterAccessServiceServer(registrar, s)
	slimcppb.RegisterClusterServiceServer(registrar, s)
	slimcppb.RegisterFleetServiceServer(registrar, s)
	slimcppb.RegisterSiteServiceServer(registrar, s)
	slimcppb.RegisterChangeServiceServer(registrar, s)
	if s.monitor != nil {
		slimcppb.RegisterMonitorServiceServer(registrar, s)
	} else {
		slimcppb.RegisterMonitorServiceServer(registrar, slimcppb.UnimplementedMonitorServiceServer{})
	}
}

// unixSeconds returns a time in Unix seconds, or 0 for the zero time.
func unixSeconds(at time.Time) int64 {
	if at.IsZero() {
		return 0
	}
	return at.Unix()
}

// unixNanos returns a time in Unix nanoseconds, or 0 for the zero time.
func unixNanos(at time.Time) int64 {
	if at.IsZero() {
		return 0
	}
	return at.UnixNano()
}
