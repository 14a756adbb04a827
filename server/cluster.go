package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/internal/network/listener"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// clusterOptions returns the replica's options: from the database section for a lone replica, or else
// from the cluster section. In that case it also binds the cluster port.
func (s *Server) clusterOptions() (cluster.Options, error) {
	settings, section := s.settings, s.settings.Cluster
	if section == nil {
		return cluster.Options{Name: replicaName(), Version: s.options.Version, DataDir: settings.Database.Path}, nil
	}
	options := cluster.Options{
		Name: cmp.Or(section.Name, replicaName()), Version: s.options.Version, DataDir: section.DataDir, SnapshotThreshold: section.Raft.SnapshotThreshold,
		MaxLogBytes: section.Raft.MaxLogBytes,
		Timings: cluster.Timings{
			Heartbeat:   section.Raft.HeartbeatTimeout,
			Election:    section.Raft.ElectionTimeout,
			LeaderLease: section.Raft.LeaderLeaseTimeout,
		},
		Peers: &cluster.Peers{
			Advertise:       section.Advertise,
			OperatorPort:    operatorPort(settings),
			BootstrapExpect: section.BootstrapExpect,
			Join:            section.Join,
			StrictInit:      section.StrictInit,
			Identity:        peerIdentity(section.PeerIdentity),
			Dial:            s.options.Overrides.Dial,
			Autopilot: cluster.Autopilot{
				StabilizationTime: section.Autopilot.StabilizationTime,
				DeadServerCleanup: section.Autopilot.DeadServerCleanup,
				DeadAfter:         section.Autopilot.DeadAfter,
				MinQuorum:         section.Autopilot.MinQuorum,
			},
		},
	}
	return options, s.listenClusterPort(options.Peers, section)
}

// operatorPort returns the port of the first TCP listener for operators, "" if there is none.
func operatorPort(settings *config.Config) string {
	for _, northbound := range settings.Northbound {
		if _, port, err := net.SplitHostPort(northbound.Endpoint.Address); err == nil && northbound.Endpoint.Network == "tcp" {
			return port
		}
	}
	return ""
}

// listenClusterPort binds the cluster port. With TLS it is paused until there is a valid
// certificate.
func (s *Server) listenClusterPort(peers *cluster.Peers, section *config.Cluster) error {
	security, err := auth.NewPeerSecurity(section, s.spireAgents)
	if err != nil {
		return err
	}
	if security == nil {
		peers.Listener, err = net.Listen(section.Endpoint.Network, section.Endpoint.Address)
	} else {
		var port *listener.Listener
		if port, err = listener.Listen(section.Endpoint.Network, section.Endpoint.Address); err == nil {
			peers.Listener, peers.ServerTLS, peers.ClientTLS = port, security.Server(), security.Client
			s.clusterPortTLS = security
			s.certificates.add("cluster", security, func(valid bool) error {
				if valid {
					return port.Resume()
				}
				return port.Pause()
			})
		}
	}
	if err != nil {
		return fmt.Errorf("cluster.endpoint: %w", err)
	}
	s.certificates.reloadAll(time.Now())
	return nil
}

// peerIdentity converts the configuration of the names that certificates on the cluster port must contain.
func peerIdentity(settings config.PeerIdentity) cluster.PeerIdentity {
	modes := map[config.IdentityMode]cluster.IdentityMode{config.IdentityRequire: cluster.IdentityRequire, config.IdentityWarn: cluster.IdentityWarn}
	return cluster.PeerIdentity{Mode: modes[settings.Mode], Names: settings.Names}
}

// openReplica opens the replica. If that fails, it closes the cluster port again.
func (s *Server) openReplica(ctx context.Context) error {
	options, err := s.clusterOptions()
	if err != nil {
		return err
	}
	options.EncryptionKeys, options.ImportSecret = s.keyring.IDs(), s.keyring.Import
	options.MemoryLimit = (&memoryLimitCache{read: func() int64 { return budget.ProcessLimits().Memory }}).get
	if len(options.EncryptionKeys) > 0 {
		s.logger.Info("loaded the encryption keys", "ids", options.EncryptionKeys)
	}
	if options.Peers != nil {
		options.Peers.MaxHandshakes, options.Peers.Memory = s.budgetPlan.NonMembers, s.callsMemory
	}
	if s.replica, err = cluster.Open(ctx, options, s.store, s.logger.Named("cluster")); err != nil && options.Peers != nil {
		if closeErr := options.Peers.Listener.Close(); !errors.Is(closeErr, net.ErrClosed) {
			err = errors.Join(err, closeErr)
		}
	}
	if err == nil && s.clusterPortTLS != nil {
		s.clusterPortTLS.RequireName(s.replica.CheckCertificate)
	}
	return err
}

// membershipPollInterval is how often a waiting replica checks whether it has become a member.
const membershipPollInterval = 100 * time.Millisecond

// isMember reports whether the replica is part of a cluster.
func (s *Server) isMember() bool { return len(s.replica.Members()) > 0 }

// waitingPrefix begins the line that a replica prints to stdout while it cannot serve nodes yet. The
// rest of the line is the reason.
const waitingPrefix = "waiting: "

// waitUntilMember returns when the replica is a member of a cluster, or the context has ended. If it
// has to wait, it prints how to make the replica a member.
func (s *Server) waitUntilMember(ctx context.Context) {
	if s.isMember() {
		return
	}
	fmt.Fprintln(s.options.Stdout, waitingPrefix+s.joinInstructions())
	for !s.isMember() && ctx.Err() == nil {
		sleep.For(ctx, membershipPollInterval)
	}
}

// joinInstructions returns the text for operators about how this replica becomes a member.
func (s *Server) joinInstructions() string {
	section := s.settings.Cluster
	switch {
	case section.BootstrapExpect > 0:
		return fmt.Sprintf("not a member of a cluster; it is formed when %d replicas are there: %s",
			section.BootstrapExpect, strings.Join(section.Join, ", "))
	case len(section.Join) > 0:
		return "not a member of a cluster; tries to join the one of " + strings.Join(section.Join, ", ") +
			`, "slim-cp cluster init" makes a new one`
	}
	return `not a member of a cluster; "slim-cp cluster init" creates a new cluster from this replica, "slim-cp cluster join HOST:PORT" joins one`
}

// completeDescription adds this server's facts to what the replica tells the other members of itself.
func (s *Server) completeDescription(d *slimcppb.ReplicaDescription) {
	d.Ready = new(d.GetReady() && s.Serving())
	d.Sessions, d.Ports = uint64(s.nodeService.SessionCount()), s.portCounters()
	for _, found := range s.certAndFileFindings() {
		found.AddTo(d)
	}
	d.Roles, d.Snapshots, d.FirstCertificate = s.grantedRoleDigests(), s.backups.status(), s.certificates.firstToExpire()
}
