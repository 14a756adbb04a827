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

	"github.com/slim-cp/slim-cp/auth"
	"github.com/slim-cp/slim-cp/auth/login"
	"github.com/slim-cp/slim-cp/budget"
	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/logging"
	"github.com/slim-cp/slim-cp/northbound"
	"github.com/slim-cp/slim-cp/southbound/listener"
)

// grpcServer is a gRPC server on one listener.
type grpcServer struct {
	grpc     *grpc.Server
	listener net.Listener
	pausable *listener.Listener // nil: it is always open
	settings config.Listener
	forNodes bool
	// Of a northbound listener, which the admin listener may follow. Plaintext has no security.
	security *auth.Security
	roles    *listenerRoles
	// uncertified: there is no valid certificate. Guarded by grpcServers.mu.
	uncertified bool
}

// grpcServers are the gRPC servers of both sides.
type grpcServers struct {
	north []*grpcServer
	south []*grpcServer

	mu sync.Mutex
	// nodesMayCome: the southbound listeners are open, those with a valid certificate.
	nodesMayCome bool
}

// listen binds every listener of the configuration, the southbound ones paused.
func (s *Server) listen() (*grpcServers, error) {
	all := &grpcServers{}
	service := northbound.NewService(northbound.Options{
		Reader:        s.replica,
		Proposer:      s.replica,
		Nodes:         s.reconciler,
		Cluster:       memberWithNodes{Replica: s.replica, server: s},
		WhileQuorum:   s.replica.WhileQuorum,
		Notes:         s.notes,
		Provisional:   s.nodes.Provisional,
		Sidecars:      s.roster.Report,
		Traffic:       s.roster.Traffic,
		TrustReplicas: s.trustsReplicas(),
		CannotInvite:  cannotRedeem(s.settings.Southbound...),
		Memory:        s.answersMemory,
		Logger:        s.logger.Named("northbound"),
		Changes:       s.audit.changes,
		Denials:       s.audit.denials,
		Keyring:       s.keyring,
		Monitor:       &northbound.Monitor{History: s.history, Log: s.options.Log, Diagnostics: s.diagnostics, MemberConn: s.replica.MemberConn},
		Limits:        northbound.Limits{Calls: s.settings.Limits.NorthboundCalls, CallsPerHost: s.settings.Limits.NorthboundCallsPerHost},
	})
	s.operators = service
	s.replica.RegisterPeerService(service.RegisterPeerServices)
	s.addMetrics(service)
	for _, settings := range s.settings.Northbound {
		security, err := auth.NewSecurity(settings.Key+".tls", settings.TLS, s.agents)
		if err != nil {
			return nil, errors.Join(err, all.close())
		}
		users, err := login.New(settings.Key+".auth", settings.Auth, s.agents, s.logger)
		if err != nil {
			return nil, errors.Join(err, all.close())
		}
		each := &grpcServer{settings: settings, security: security, roles: newListenerRoles(settings, users)}
		port, err := each.listenNorth(s.networkOf(settings.Endpoint), security != nil)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%s.endpoint: %w", settings.Key, err), all.close())
		}
		clients := s.certificates.add(settings.Key, security, func(valid bool) error { return all.certify(each, valid) })
		each.grpc = northbound.NewLiveServer(service, s.health, each.roles.access, s.listenerOptions(settings, security, clients)...)
		each.listener = s.operatorConns.ListenBehind(s.proxies(settings), port)
		s.logger.Info("operators' listener", "listener", settings.Key, "address", port.Addr().String(), "admin", admins(settings))
		all.north = append(all.north, each)
	}
	for _, settings := range s.settings.Southbound {
		security, err := auth.NewSecurity(settings.Key+".tls", settings.TLS, s.agents)
		if err != nil {
			return nil, errors.Join(err, all.close())
		}
		port, err := listener.Listen(s.networkOf(settings.Endpoint), settings.Endpoint.Address)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%s.endpoint: %w", settings.Key, err), all.close())
		}
		users, err := login.New(settings.Key+".auth", settings.Auth, s.agents, s.logger)
		if err != nil {
			return nil, errors.Join(err, port.Close(), all.close())
		}
		port.LimitBacklog(s.nodeConns.Reserve())
		each := &grpcServer{listener: s.nodeConns.ListenBehind(s.proxies(settings), port), pausable: port, settings: settings, forNodes: true}
		clients := s.certificates.add(settings.Key, security, func(valid bool) error { return all.certify(each, valid) })
		options := append(s.nodes.ServerOptions(), s.listenerOptions(settings, security, clients)...)
		each.grpc = grpc.NewServer(append(options, markStreams(settings.Key, security))...)
		s.nodes.Register(each.grpc, nodesLogin(users))
		if cannotRedeem(settings) == "" {
			service.RegisterRedeem(each.grpc)
		}
		northbound.RegisterIntrospection(each.grpc, s.health)
		all.south = append(all.south, each)
	}
	s.certificates.update(time.Now())
	return all, nil
}

// networkOf returns the network in which an endpoint is bound. 0.0.0.0 stands for both families,
// unless another listener has its port for an IPv6 address.
func (s *Server) networkOf(endpoint config.Endpoint) string {
	own, _ := netip.ParseAddrPort(endpoint.Address) // A name or a path is no wildcard.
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

// certify opens or closes the listener of a server whose certificate is valid now, or
// is not.
func (s *grpcServers) certify(each *grpcServer, valid bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	each.uncertified = !valid
	return s.turn(each)
}

// turn pauses or resumes a pausable listener as is due. s.mu is held.
func (s *grpcServers) turn(each *grpcServer) error {
	if each.uncertified || each.forNodes && !s.nodesMayCome {
		return each.pausable.Pause()
	}
	return each.pausable.Resume()
}

// uncertified reports whether no southbound listener has a valid certificate.
func (s *grpcServers) uncertified() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.ContainsFunc(s.south, func(each *grpcServer) bool { return !each.uncertified })
}

// notes are what an operator should know of this replica beside the status of the
// cluster.
func (s *Server) notes() []string {
	notes := []string{s.publisher.Note(), s.replica.Alarm(), s.replica.ClockNote()}
	// A state that is still empty, or outdated, would look like one that needs an upgrade.
	if view := s.store.View(); view.Index() > 0 && s.replica.Fenced() == "" {
		notes = append(notes, s.keyring.Note(view))
	}
	for _, note := range s.fileNotes() { // They are named like those of the other members: an operator has to find the machine.
		notes = append(notes, s.replica.ReplicaID()+": "+note)
	}
	return slices.DeleteFunc(notes, func(note string) bool { return note == "" })
}

func (s *Server) listenerOptions(settings config.Listener, security *auth.Security, clients *clients) []grpc.ServerOption {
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
		options = append(options, grpc.Creds(loggedHandshakes{credentials.NewTLS(security.Server()), s.logger.With("listener", settings.Key), clients}))
	}
	return options
}

// start serves on every listener. The channel gets the first failure.
func (s *grpcServers) start(logger hclog.Logger) <-chan error {
	failed := make(chan error, len(s.north)+len(s.south))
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

func (s *grpcServers) all() []*grpcServer { return slices.Concat(s.north, s.south) }

func (s *grpcServers) addresses(side []*grpcServer) []string {
	var addresses []string
	for _, each := range side {
		addresses = append(addresses, each.listener.Addr().String())
	}
	return addresses
}

// pause has newcomers refused on the southbound listeners.
func (s *grpcServers) pause() error { return s.turnSouth(false) }

// resume accepts nodes on the southbound listeners that have a valid certificate.
func (s *grpcServers) resume() error { return s.turnSouth(true) }

func (s *grpcServers) turnSouth(nodesMayCome bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodesMayCome = nodesMayCome
	var problems []error
	for _, each := range s.south {
		if err := s.turn(each); err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", each.settings.Key, err))
		}
	}
	return errors.Join(problems...)
}

const (
	// callsTimeout is what operators' calls under way get to finish. Some never do:
	// who watches the health does so until the end.
	callsTimeout = 3 * time.Second
	// cutTimeout is how long the cut of what is left may take. A server also waits for
	// handshakes, up to two minutes, and those are not worth it.
	cutTimeout = time.Second
)

// stop ends the servers; operators' calls under way may finish if they do soon. It
// blocks at most for both timeouts.
func (s *grpcServers) stop() {
	if !s.each((*grpc.Server).GracefulStop, callsTimeout) {
		s.cut()
	}
}

// cut ends the servers with all calls under way. It blocks at most for cutTimeout.
func (s *grpcServers) cut() { s.each((*grpc.Server).Stop, cutTimeout) }

// each calls a method of all servers at once, and reports whether it has returned
// in time on each.
func (s *grpcServers) each(end func(*grpc.Server), within time.Duration) bool {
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
