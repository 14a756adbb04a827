package simulator

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// controller is the part of a node that executes the control planes' commands. It lives as long as the
// node's process, and has a controlClient for each configured control plane. It tracks the routes that
// it has set, for all control planes together: it remembers their subscription ids, without which a
// route cannot be deleted.
type controller struct {
	// stopping keeps a process that is being killed from reconnecting when its streams are cut.
	stopping atomic.Bool

	node     *Node
	datapath Datapath
	ctx      context.Context // ends with the process
	cancel   context.CancelFunc
	done     chan struct{} // closed when run has returned
	clients  []*controlClient

	poweredOff atomic.Bool // the machine has lost power

	mu                 sync.Mutex    // guards the following; never held while the datapath is called
	phaseChanged       chan struct{} // closed and replaced whenever a client's phase changes
	deregistering      bool
	queuedNotices      []*controllerpb.ControlMessage
	isDrainScheduled   bool // A timer will offer queuedNotices to the streams again.
	trackedRoutes      map[nameKey][]trackedRoute
	lastSubscriptionID uint64 // the last subscription id assigned
}

// routeKey identifies a route that the controller was told to set: a name, including its text, and a connection.
type routeKey struct {
	name       nameIdentity
	connection uint64
}

// trackedRoute is what the controller remembers of a route that it set, so that it can delete the route later.
type trackedRoute struct {
	name       *dataplanepb.Name
	connection uint64
	id         uint64
}

func (s trackedRoute) routeKey() routeKey { return routeKey{identityOf(s.name), s.connection} }

func newController(n *Node, datapath Datapath) *controller {
	ctx, cancel := context.WithCancel(context.Background())
	c := &controller{
		node:          n,
		datapath:      datapath,
		ctx:           ctx,
		cancel:        cancel,
		done:          make(chan struct{}),
		phaseChanged:  make(chan struct{}),
		trackedRoutes: make(map[nameKey][]trackedRoute),
	}
	for _, server := range n.options.Servers {
		c.clients = append(c.clients, newControlClient(c, server))
	}
	return c
}

// run runs the client of every control plane until the process ends. A node that does not retry
// connects to its control planes one after another, so an unreachable one blocks the later ones.
func (c *controller) run() {
	defer close(c.done)
	var running sync.WaitGroup
	defer running.Wait()
	for _, ch := range c.clients {
		running.Go(ch.run)
		select {
		case <-ch.connected:
		case <-ch.failedStart:
			c.stop() // the process of a real node exits
			return
		case <-c.ctx.Done():
			return
		}
	}
}

// dropOutgoingLinks closes every link that a control plane made the node dial, and forgets the
// subscription ids of all routes. So routes over incoming links stay and can never be deleted again.
func (c *controller) dropOutgoingLinks() {
	c.forgetRoutes() // before the links close, which would forget the routes name by name under the network's lock
	for _, connection := range c.datapath.Connections() {
		if connection.Type == remote && connection.Direction == outgoing {
			// Disconnect fails only if the connection is already gone.
			_ = c.datapath.Disconnect(connection.ID)
		}
	}
}

// registrationRequest builds the RegisterNodeRequest. It lists every connection as type remote (a
// link), whatever its real type, even the connection to the node's own controller.
func (c *controller) registrationRequest() *controllerpb.ControlMessage {
	options := c.node.options
	details := &controllerpb.ConnectionDetails{
		Endpoint:    options.Endpoint,
		TlsRequired: options.TLSRequired,
		AuthMethod:  options.AuthMethod,
	}
	if options.ExternalEndpoint != "" {
		details.ExternalEndpoint = &options.ExternalEndpoint
	}
	request := &controllerpb.RegisterNodeRequest{
		NodeId:            options.ID,
		ConnectionDetails: []*controllerpb.ConnectionDetails{details},
	}
	if options.Group != "" {
		request.DomainName = &options.Group
	}
	if options.Credentials != nil {
		request.Credentials = options.Credentials()
	}
	for _, connection := range c.datapath.Connections() {
		entry := connection.toProto()
		entry.ConnectionType = remote
		request.Connections = append(request.Connections, entry)
	}
	return &controllerpb.ControlMessage{
		MessageId: uuid.NewString(),
		Payload:   &controllerpb.ControlMessage_RegisterNodeRequest{RegisterNodeRequest: request},
	}
}

// applyRegistrationState applies the links and routes of a RegisterNodeResponse as a full state. The
// acknowledgement names a message id that the control plane never sent.
func (c *controller) applyRegistrationState(s *controlStream, response *controllerpb.RegisterNodeResponse) error {
	if len(response.GetConnections()) == 0 && len(response.GetRoutes()) == 0 {
		return nil
	}
	return c.executeCommand(s, uuid.NewString(), &controllerpb.ConfigurationCommand{
		ConnectionsToCreate: response.GetConnections(),
		RoutesToSet:         response.GetRoutes(),
		Reconcile:           true,
	})
}

// announceAllNames announces all names of the node's applications in one message.
func (c *controller) announceAllNames(s *controlStream) {
	command := &controllerpb.ConfigurationCommand{}
	for _, name := range c.datapath.Served() {
		command.RoutesToSet = append(command.RoutesToSet, &controllerpb.Route{Name: name})
	}
	if len(command.RoutesToSet) > 0 {
		s.send(commandMessage(command))
	}
}

// stop ends the node's simulated process: it cuts the streams and cancels c.ctx.
func (c *controller) stop() {
	c.stopping.Store(true)
	c.cutStreams()
	c.cancel()
}

// cutStreams breaks the network connection of every stream to a control plane.
func (c *controller) cutStreams() {
	for _, ch := range c.clients {
		ch.cutStream()
	}
}

// status returns the worst phase of the node's connections to its control planes, a channel that is
// closed at the next change of phase, and the error on which the node gave up on a control plane, if it
// has.
func (c *controller) status() (phase Phase, changed <-chan struct{}, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if phase = Registered; len(c.clients) == 0 {
		phase = Connecting
	}
	for _, ch := range c.clients {
		failure = cmp.Or(failure, ch.gaveUpErr)
		if phaseRank[ch.phase] > phaseRank[phase] {
			phase = ch.phase
		}
	}
	return phase, c.phaseChanged, failure
}

// phaseRank orders the phases of a connection to a control plane from best to worst.
var phaseRank = map[Phase]int{Registered: 0, Joining: 1, Connecting: 2, Lost: 3}

// deregister sends a deregistration on every stream and waits for the responses.
func (c *controller) deregister(ctx context.Context) error {
	c.mu.Lock()
	c.deregistering = true
	c.mu.Unlock()
	var failures []error
	for _, ch := range c.clients {
		failures = append(failures, ch.sendDeregistration())
	}
	for i, ch := range c.clients {
		if failures[i] == nil {
			failures[i] = ch.awaitDeregistration(ctx)
		}
	}
	return errors.Join(failures...)
}

func (c *controller) isDeregistering() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.deregistering
}
