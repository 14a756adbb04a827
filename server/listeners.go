package server

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/auth/login"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/internal/network/listener"
	"github.com/slim-cp/slim-cp/internal/telemetry/logging"
	"github.com/slim-cp/slim-cp/northbound"
)

// grpcServer is a gRPC server on one listener.
type grpcServer struct {
	grpc     *grpc.Server
	listener net.Listener
	pausable *listener.Listener // nil if the listener is always open
	settings config.Listener
	forNodes bool
	// security and roles are set for a northbound listener, and the admin listener may use them too.
	// security is nil for plaintext.
	security *auth.Security
	roles    *listenerRoles
	// lacksCertificate is true while there is no valid certificate. It is guarded by grpcServers.mu.
	lacksCertificate bool
}

// grpcServers are the northbound and the southbound gRPC servers.
type grpcServers struct {
	north []*grpcServer
	south []*grpcServer
	// local has the server of local_socket, if that is open. It has no roles that a reload could change.
	local []*grpcServer

	mu sync.Mutex
	// acceptNodes is true while the southbound listeners that have a valid certificate are open.
	acceptNodes bool
}

// listen binds every listener of the configuration, the southbound ones paused.
func (s *Server) listen() (*grpcServers, error) {
	all := &grpcServers{}
	service := northbound.NewService(northbound.Options{
		Reader:            s.replica,
		Proposer:          s.replica,
		Nodes:             s.reconciler,
		Cluster:           operatedReplica{Replica: s.replica, server: s},
		WhileQuorum:       s.replica.WhileQuorum,
		HearsLeader:       s.replica.HearsLeader,
		Findings:          s.findings,
		Provisional:       s.nodeService.Provisional,
		Sidecars:          s.roster.Report,
		Traffic:           s.roster.Traffic,
		TrustReplicas:     s.trustsForwardedCalls(),
		CannotInvite:      whyCannotRedeemInvitations(s.settings.Southbound...),
		InMemoryByDefault: s.settings.Cluster == nil && s.settings.Database.IsDefault,
		Memory:            s.answersMemory,
		Logger:            s.logger.Named("northbound"),
		Changes:           s.audit.changes,
		Denials:           s.audit.denials,
		Keyring:           s.keyring,
		Monitor:           &northbound.Monitor{History: s.history, Log: s.options.Log, Diagnostics: s.diagnostics, MemberConn: s.replica.MemberConn},
		Limits:            northbound.Limits{Calls: s.settings.Limits.NorthboundCalls, CallsPerHost: s.settings.Limits.NorthboundCallsPerHost},
	})
	s.operatorService = service
	s.replica.RegisterPeerService(service.RegisterPeerServices)
	s.addMetrics(service)
	for _, settings := range s.settings.Northbound {
		security, err := auth.NewSecurity(settings.Key+".tls", settings.TLS, s.spireAgents)
		if err != nil {
			return nil, errors.Join(err, all.close())
		}
		users, err := login.New(settings.Key+".auth", settings.Auth, s.spireAgents, s.logger)
		if err != nil {
			return nil, errors.Join(err, all.close())
		}
		each := &grpcServer{settings: settings, security: security, roles: newListenerRoles(settings, users)}
		port, err := each.listenNorth(s.networkOf(settings.Endpoint), security != nil)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%s.endpoint: %w", settings.Key, err), all.close())
		}
		clients := s.certificates.add(settings.Key, security, func(valid bool) error { return all.setCertificateValid(each, valid) })
		each.grpc = northbound.NewServer(service, s.health, each.roles.access, s.listenerOptions(settings, security, clients)...)
		each.listener = s.operatorConns.ListenBehind(s.proxies(settings), port)
		s.logger.Info("operators' listener", "listener", settings.Key, "address", port.Addr().String(), "admin", describeAdmins(settings))
		all.north = append(all.north, each)
	}
	all.local = s.listenLocal(service)
	for _, settings := range s.settings.Southbound {
		security, err := auth.NewSecurity(settings.Key+".tls", settings.TLS, s.spireAgents)
		if err != nil {
			return nil, errors.Join(err, all.close())
		}
		port, err := listener.Listen(s.networkOf(settings.Endpoint), settings.Endpoint.Address)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%s.endpoint: %w", settings.Key, err), all.close())
		}
		users, err := login.New(settings.Key+".auth", settings.Auth, s.spireAgents, s.logger)
		if err != nil {
			return nil, errors.Join(err, port.Close(), all.close())
		}
		port.LimitBacklog(s.nodeConns.Reserve())
		each := &grpcServer{listener: s.nodeConns.ListenBehind(s.proxies(settings), port), pausable: port, settings: settings, forNodes: true}
		clients := s.certificates.add(settings.Key, security, func(valid bool) error { return all.setCertificateValid(each, valid) })
		options := append(s.nodeService.ServerOptions(), s.listenerOptions(settings, security, clients)...)
		each.grpc = grpc.NewServer(append(options, tagStreamsWithListener(settings.Key, security))...)
		s.nodeService.Register(each.grpc, nodeLoginFunc(users))
		if whyCannotRedeemInvitations(settings) == "" {
			service.RegisterRedeem(each.grpc)
		}
		northbound.RegisterIntrospection(each.grpc, s.health)
		all.south = append(all.south, each)
	}
	s.certificates.reloadAll(time.Now())
	return all, nil
}

// networkOf returns the network to bind an endpoint in. 0.0.0.0 binds both IPv4 and IPv6, unless
// another listener uses the same port on an IPv6 address.
func (s *Server) networkOf(endpoint config.Endpoint) string {
	own, _ := netip.ParseAddrPort(endpoint.Address) // A host name or a path fails to parse, and is not a wildcard.
	for _, l := range slices.Concat(s.settings.Northbound, s.settings.Southbound) {
		other, _ := netip.ParseAddrPort(l.Endpoint.Address)
		if own.Addr() == netip.IPv4Unspecified() && other.Addr().Is6() && own.Port() == other.Port() && own.Port() != 0 {
			return "tcp4"
		}
	}
	return endpoint.Network
}

func (s *Server) proxies(settings config.Listener) budget.Proxies {
	log := logging.Limit(s.logger, hclog.Warn)
	return budget.Proxies{Networks: settings.Proxies, Protocol: settings.ProxyProtocol, NoHeader: func(proxy netip.Addr) {
		log.Warn("a proxy sent no PROXY header", "listener", settings.Key, "address", proxy.String())
	}}
}

// listenNorth binds the listener of a northbound server. With TLS it is paused until
// there is a valid certificate.
func (s *grpcServer) listenNorth(network string, secured bool) (net.Listener, error) {
	if !secured {
		return listenNorth(network, s.settings.Endpoint.Address)
	}
	var err error
	s.pausable, err = listener.Listen(network, s.settings.Endpoint.Address)
	return s.pausable, err
}

// setCertificateValid records whether a server has a valid certificate, and pauses or resumes its
// listener accordingly.
func (s *grpcServers) setCertificateValid(each *grpcServer, valid bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	each.lacksCertificate = !valid
	return s.applyPauseState(each)
}

// applyPauseState pauses a listener if it lacks a certificate, or is for nodes while nodes are not
// accepted, and otherwise resumes it. s.mu is held.
func (s *grpcServers) applyPauseState(each *grpcServer) error {
	if each.lacksCertificate || each.forNodes && !s.acceptNodes {
		return each.pausable.Pause()
	}
	return each.pausable.Resume()
}

// southLacksCertificates reports whether no southbound listener has a valid certificate.
func (s *grpcServers) southLacksCertificates() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.ContainsFunc(s.south, func(each *grpcServer) bool { return !each.lacksCertificate })
}

func (s *Server) listenerOptions(settings config.Listener, security *auth.Security, clients *clientCertTracker) []grpc.ServerOption {
	options := []grpc.ServerOption{grpc.KeepaliveParams(keepalive.ServerParameters{
		Time:    settings.Keepalive.Time,
		Timeout: settings.Keepalive.Timeout,
	})}
	if settings.MaxConcurrentStreams > 0 {
		options = append(options, grpc.MaxConcurrentStreams(settings.MaxConcurrentStreams))
	}
	if settings.MaxHeaderListSize > 0 {
		options = append(options, grpc.MaxHeaderListSize(settings.MaxHeaderListSize))
	}
	if security != nil {
		options = append(options, grpc.Creds(loggingCredentials{credentials.NewTLS(security.Server()), s.logger.With("listener", settings.Key), clients}))
	}
	return options
}

// start serves on every listener. The returned channel receives the errors of listeners that fail.
func (s *grpcServers) start(logger hclog.Logger) <-chan error {
	failed := make(chan error, len(s.all()))
	for _, each := range s.all() {
		go func() {
			if err := each.grpc.Serve(each.listener); err != nil {
				logger.Error("listener failed, this replica stops", "listener", each.settings.Key, "error", err)
				failed <- fmt.Errorf("%s: %w", each.settings.Key, err)
			}
		}()
	}
	return failed
}

func (s *grpcServers) all() []*grpcServer { return slices.Concat(s.north, s.local, s.south) }

func (s *grpcServers) addresses(side []*grpcServer) []string {
	var addresses []string
	for _, each := range side {
		addresses = append(addresses, each.listener.Addr().String())
	}
	return addresses
}

// pauseSouthbound makes the southbound listeners refuse new connections.
func (s *grpcServers) pauseSouthbound() error { return s.setAcceptNodes(false) }

// resumeSouthbound accepts nodes on the southbound listeners that have a valid certificate.
func (s *grpcServers) resumeSouthbound() error { return s.setAcceptNodes(true) }

func (s *grpcServers) setAcceptNodes(acceptNodes bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acceptNodes = acceptNodes
	var problems []error
	for _, each := range s.south {
		if err := s.applyPauseState(each); err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", each.settings.Key, err))
		}
	}
	return errors.Join(problems...)
}

const (
	// operatorCallsTimeout is how long operators' calls in flight may take to finish at a shutdown. Some never
	// finish, such as a health watch.
	operatorCallsTimeout = 3 * time.Second
	// forceStopTimeout is how long forceStop waits for the gRPC servers. A gRPC server would wait up to
	// two minutes for pending handshakes, which is too long.
	forceStopTimeout = time.Second
)

// stop stops the servers gracefully, and by force after operatorCallsTimeout. It blocks for at most
// operatorCallsTimeout plus forceStopTimeout.
func (s *grpcServers) stop() {
	if !s.stopAllWithin((*grpc.Server).GracefulStop, operatorCallsTimeout) {
		s.forceStop()
	}
}

// forceStop stops the servers and cancels all calls in flight. It blocks for at most forceStopTimeout.
func (s *grpcServers) forceStop() { s.stopAllWithin((*grpc.Server).Stop, forceStopTimeout) }

// stopAllWithin calls a stop method on all servers concurrently, and reports whether all calls returned in time.
func (s *grpcServers) stopAllWithin(end func(*grpc.Server), within time.Duration) bool {
	var ending sync.WaitGroup
	for _, each := range s.all() {
		ending.Go(func() { end(each.grpc) })
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		ending.Wait()
	}()
	select {
	case <-ended:
		return true
	case <-time.After(within):
		return false
	}
}

func (s *grpcServers) close() error {
	var problems []error
	for _, each := range s.all() {
		problems = append(problems, each.listener.Close())
	}
	return errors.Join(problems...)
}
