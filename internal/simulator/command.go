package simulator

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Only one simulated node at a time applies a delta that sets more than manyRoutes routes, unless the
// node has to wait for its datapath or its peers. If hundreds of nodes competed for the network's lock
// at each route, all would answer late.
const manyRoutes = 100

// executeCommand carries out a command and acknowledges each of its items. It returns ErrPanicked, or
// the context's error if the process has ended.
func (c *controller) executeCommand(s *controlStream, messageID string, command *controllerpb.ConfigurationCommand) error {
	ack := &controllerpb.ConfigurationCommandAck{OriginalMessageId: messageID}
	apply := c.applyDelta
	if command.GetReconcile() {
		apply = c.applyFullState
	}
	if err := apply(command, ack); err != nil {
		return err
	}
	if c.node.dropAcks.Load() {
		return nil
	}
	s.send(&controllerpb.ControlMessage{
		MessageId: uuid.NewString(),
		Payload:   &controllerpb.ControlMessage_ConfigCommandAck{ConfigCommandAck: ack},
	})
	return nil
}

// applyDelta applies a command that is not a full state. In this order, it deletes links, creates
// links, sets routes and deletes routes.
func (c *controller) applyDelta(command *controllerpb.ConfigurationCommand, ack *controllerpb.ConfigurationCommandAck) error {
	for _, linkID := range command.GetConnectionsToDelete() {
		ack.ConnectionsStatus = append(ack.ConnectionsStatus, connectionAck(linkID, c.deleteLink(linkID)))
	}
	for _, connection := range command.GetConnectionsToCreate() {
		err := c.createLink(connection)
		ack.ConnectionsStatus = append(ack.ConnectionsStatus, connectionAck(connection.GetLinkId(), err))
	}
	if len(command.GetRoutesToSet()) > manyRoutes && c.node.datapathGate.isOpen() && c.peerRoundTrip() == 0 {
		semaphore := c.node.datapath.network.manyRoutesSemaphore
		semaphore <- struct{}{}
		defer func() { <-semaphore }()
	}
	if err := c.changeRoutes(command.GetRoutesToSet(), c.subscribe, ack); err != nil {
		return err
	}
	return cmp.Or(c.changeRoutes(command.GetRoutesToDelete(), c.unsubscribe, ack), c.ctx.Err())
}

// changeRoutes sets or deletes routes one after the other, and adds each result to ack. It fails only
// with ErrPanicked, for a route with an incomplete name.
func (c *controller) changeRoutes(routes []*controllerpb.Route, change func(time.Time, *dataplanepb.Name, uint64) error, ack *controllerpb.ConfigurationCommandAck) error {
	for _, r := range routes {
		connection, found := c.datapath.Lookup(r.GetLinkId())
		if !found {
			ack.RoutesStatus = append(ack.RoutesStatus, routeAck(r, linkNotFound(r)))
			continue
		}
		if !isCompleteName(r.GetName()) {
			return fmt.Errorf("%w: route without the parts of a name", ErrPanicked)
		}
		err := change(c.subscriptionDeadline(), r.GetName(), connection.ID)
		ack.RoutesStatus = append(ack.RoutesStatus, routeAck(r, err))
		if err == nil {
			c.awaitPeers()
		}
	}
	return nil
}

// applyFullState makes the node's links and routes equal to those of a full state.
func (c *controller) applyFullState(command *controllerpb.ConfigurationCommand, ack *controllerpb.ConfigurationCommandAck) error {
	c.removeUnlistedLinks(command.GetConnectionsToCreate(), ack)
	for _, connection := range command.GetConnectionsToCreate() {
		if linkID := connection.GetLinkId(); linkID != "" {
			ack.ConnectionsStatus = append(ack.ConnectionsStatus, connectionAck(linkID, c.ensureLink(connection)))
		}
	}
	wanted := make(map[routeKey]bool)
	var set []*controllerpb.RouteAck
	for _, r := range command.GetRoutesToSet() {
		connection, found := c.datapath.Lookup(r.GetLinkId())
		if !found {
			ack.RoutesStatus = append(ack.RoutesStatus, routeAck(r, ErrNoConnection))
			continue
		}
		if !isCompleteName(r.GetName()) {
			return fmt.Errorf("%w: route without the parts of a name", ErrPanicked)
		}
		key := routeKey{identityOf(r.GetName()), connection.ID}
		if wanted[key] {
			continue // a repeated route is set and acknowledged once
		}
		wanted[key] = true
		set = append(set, &controllerpb.RouteAck{Route: r})
	}
	c.countRoutesRemovedByDial(command, c.removeUnlistedRoutes(wanted, ack))
	deadline, added := c.subscriptionDeadline(), false // one deadline for all routes: they wait concurrently
	for _, pending := range set {
		connection, found := c.datapath.Lookup(pending.GetRoute().GetLinkId())
		if !found {
			ack.RoutesStatus = append(ack.RoutesStatus, routeAck(pending.GetRoute(), ErrNoConnection))
			continue
		}
		var err error
		if !c.isRouteTracked(pending.GetRoute().GetName(), connection.ID) {
			err, added = c.subscribe(deadline, pending.GetRoute().GetName(), connection.ID), true
		}
		ack.RoutesStatus = append(ack.RoutesStatus, routeAck(pending.GetRoute(), err))
	}
	if added {
		c.awaitPeers()
	}
	return c.ctx.Err()
}

// removeUnlistedLinks ends the outgoing links that a full state does not name.
func (c *controller) removeUnlistedLinks(listed []*controllerpb.Connection, ack *controllerpb.ConfigurationCommandAck) {
	keep := make(map[string]bool)
	for _, connection := range listed {
		keep[connection.GetLinkId()] = true
	}
	for _, connection := range c.datapath.Connections() {
		if connection.Type != remote || connection.Direction != outgoing || connection.LinkID == "" || keep[connection.LinkID] {
			continue
		}
		c.untrackConnection(connection.ID)
		err := c.datapath.Disconnect(connection.ID)
		ack.ConnectionsStatus = append(ack.ConnectionsStatus, connectionAck(connection.LinkID, err))
	}
}

// removeUnlistedRoutes deletes the routes that are not in wanted. It sees only the routes that the
// controller still tracks, and its acknowledgements name no link. It returns the connection id of each
// deleted route that was still in the forwarding table. Not all are: a pin stays tracked after its
// connection, and so its route, has ended.
func (c *controller) removeUnlistedRoutes(wanted map[routeKey]bool, ack *controllerpb.ConfigurationCommandAck) (connections []uint64) {
	c.mu.Lock()
	stale := make(map[nameKey][]trackedRoute)
	for key, subscriptions := range c.trackedRoutes {
		for _, s := range subscriptions {
			if !wanted[s.routeKey()] {
				stale[key] = append(stale[key], s)
			}
		}
	}
	c.mu.Unlock()
	deadline := c.subscriptionDeadline() // one deadline for all routes: they wait concurrently
	for _, key := range slices.SortedFunc(maps.Keys(stale), compareKeys) {
		routes := stale[key]
		// A real node deletes in any order. The last route of a name decides which id its peers lose (advertise.go).
		for _, at := range c.node.datapath.network.chance(key, 0).Perm(len(routes)) {
			s := routes[at]
			name, connection := s.name, s.connection
			existed, err := c.removeRouteForFullState(deadline, name, connection)
			if existed {
				connections = append(connections, connection)
			}
			ack.RoutesStatus = append(ack.RoutesStatus, routeAck(&controllerpb.Route{Name: name}, err))
		}
	}
	if len(stale) > 0 {
		c.awaitPeers()
	}
	return connections
}

// removeRouteForFullState deletes a route that a full state does not list. Unlike unsubscribe, it also
// succeeds if the route's connection has ended, and it keeps tracking a route that it failed to remove.
func (c *controller) removeRouteForFullState(deadline time.Time, name *dataplanepb.Name, connection uint64) (existed bool, _ error) {
	var tracked []trackedRoute
	c.mu.Lock()
	if at := c.trackedRouteIndex(name, connection); at >= 0 {
		tracked = append(tracked, c.trackedRoutes[keyOf(name)][at])
	}
	c.mu.Unlock()
	err := c.unsubscribe(deadline, name, connection)
	if err == nil || !slices.ContainsFunc(c.datapath.Connections(), func(listed Connection) bool { return listed.ID == connection }) {
		return err == nil, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(tracked) > 0 {
		c.trackedRoutes[keyOf(name)] = append(c.trackedRoutes[keyOf(name)], tracked...)
	}
	return false, err
}

// deleteLink closes a link. At the link's accepting end it reports success and makes the controller
// forget the link's routes, but the link stays up.
func (c *controller) deleteLink(linkID string) error {
	if linkID == "" {
		return errors.New("link_id cannot be empty")
	}
	connection, found := c.datapath.Lookup(linkID)
	if !found {
		return fmt.Errorf("Connection with link_id %s not found", linkID) //nolint:staticcheck // a node's own words
	}
	c.untrackConnection(connection.ID)
	return c.datapath.Disconnect(connection.ID)
}

// createLink opens a link that a delta requests. All settings are in the JSON of config_data, including
// the link id.
func (c *controller) createLink(connection *controllerpb.Connection) error {
	config, err := parseDeltaConfig(connection.GetConfigData())
	if err != nil {
		return wrapParseError(err)
	}
	if config.LinkID == "" || config.Type != remote {
		config.LinkID = uuid.NewString()
	}
	if _, live := c.datapath.Lookup(config.LinkID); live {
		return nil
	}
	return c.dialWithRetries(config)
}

// ensureLink opens a link that a full state lists. A link that is already up is left alone, even if its
// configuration differs.
func (c *controller) ensureLink(connection *controllerpb.Connection) error {
	if _, live := c.datapath.Lookup(connection.GetLinkId()); live {
		return nil
	}
	config, err := parseFullStateConfig(connection.GetLinkId(), connection.GetConfigData(), c.hasCredentials)
	if err != nil {
		return err
	}
	if c.node.options.BoundedDials {
		config.Backoff.Bounded, config.Backoff.Retries = true, 1
		config.timeout = cmp.Or(config.timeout, boundedDialTimeout)
	}
	return c.dialWithRetries(config)
}

// boundedDialTimeout is the connect timeout of a node with BoundedDials, unless a full state sets another.
const boundedDialTimeout = 2 * time.Second

func (c *controller) hasCredentials(endpoint string) bool {
	return slices.Contains(c.node.options.OutboundCredentials, endpoint)
}

// dialWithRetries dials until it succeeds, without limit unless config bounds the retries. The node
// handles no other request meanwhile.
func (c *controller) dialWithRetries(config ClientConfig) error {
	for retry := uint64(1); ; retry++ {
		err := c.dial(config)
		if err == nil {
			return nil
		}
		if errors.Is(err, errRequestTimeout) {
			return fmt.Errorf("Connection failed: %w", err) //nolint:staticcheck // a node's own words
		}
		pause, again := config.Backoff.delayBefore(retry)
		if !again || !errors.Is(err, ErrUnreachable) {
			return errors.New("Connection failed: configuration error") //nolint:staticcheck // a node's own words
		}
		if !sleep.For(c.ctx, pause) {
			return c.ctx.Err()
		}
	}
}

// dial makes one attempt to connect. It begins with the simulated DNS lookup of the endpoint.
func (c *controller) dial(config ClientConfig) error {
	lookup := c.node.options.LookupTime
	if 0 < config.timeout && config.timeout < lookup {
		sleep.For(c.ctx, config.timeout)
		return fmt.Errorf("%s: %w", config.Endpoint, ErrUnreachable)
	}
	if lookup > 0 && !sleep.For(c.ctx, lookup) {
		return c.ctx.Err()
	}
	if config.usesNodeSettings {
		config.tls12 = c.node.options.TLS12
	}
	if d := c.node.datapath; !d.network.agreesOnTLS(config) && !d.network.dropsDial(d, config) { // an endpoint that does not answer cannot refuse the TLS version
		return fmt.Errorf("%s: %w", config.Endpoint, ErrUnreachable)
	}
	return c.datapath.Connect(c.ctx, config)
}

// agreesOnTLS reports whether a dial uses the one TLS version that its endpoint accepts. It is also
// true without TLS, and for an unknown endpoint.
func (w *Network) agreesOnTLS(config ClientConfig) bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	target := w.listenerByAddr[config.address()]
	return target == nil || !config.usesTLS() || w.nodes[target.fullID].options.TLS12 == config.tls12
}

// subscribe sets a route as a subscription with a new id, and remembers that id for the deletion. A
// route that is set twice gets two subscriptions, and the older can never be deleted, because its id is
// overwritten.
func (c *controller) subscribe(deadline time.Time, name *dataplanepb.Name, connection uint64) error {
	id := c.nextSubscriptionID()
	name = c.node.datapath.network.names.intern(name)
	if err := c.awaitDatapath(deadline); err != nil {
		return fmt.Errorf("Failed to subscribe: %w", err) //nolint:staticcheck // a node's own words
	}
	if err := c.datapath.Subscribe(connection, name, id); err != nil {
		return fmt.Errorf("Failed to subscribe: ack rejected by datapath: %w", err) //nolint:staticcheck // a node's own words
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	key, set := keyOf(name), trackedRoute{name, connection, id}
	if at := c.trackedRouteIndex(name, connection); at >= 0 {
		c.trackedRoutes[key][at] = set
	} else {
		c.trackedRoutes[key] = append(c.trackedRoutes[key], set)
	}
	return nil
}

// trackedRouteIndex returns the index of a route in c.trackedRoutes[keyOf(name)], or -1. mu is held.
func (c *controller) trackedRouteIndex(name *dataplanepb.Name, connection uint64) int {
	wanted := routeKey{identityOf(name), connection}
	return slices.IndexFunc(c.trackedRoutes[keyOf(name)], func(s trackedRoute) bool { return s.routeKey() == wanted })
}

// untrackRoutesIf makes the controller forget those routes of a name for which gone returns true. mu is held.
func (c *controller) untrackRoutesIf(key nameKey, gone func(trackedRoute) bool) {
	if left := slices.DeleteFunc(c.trackedRoutes[key], gone); len(left) > 0 {
		c.trackedRoutes[key] = left
	} else {
		delete(c.trackedRoutes, key)
	}
}

// untrackName makes the controller forget the routes whose name equals name in both its hashed and its
// text form. With NodeOptions.ForgetsByHashes only the hashes are compared. mu is held.
func (c *controller) untrackName(name *dataplanepb.Name) {
	withdrawn := identityOf(name)
	c.untrackRoutesIf(keyOf(name), func(s trackedRoute) bool { return c.node.options.ForgetsByHashes || identityOf(s.name) == withdrawn })
}

// unsubscribe deletes a route's subscription by the id that the controller remembers. If the controller
// has forgotten the route it uses a new id, which the datapath does not know, so the deletion fails.
func (c *controller) unsubscribe(deadline time.Time, name *dataplanepb.Name, connection uint64) error {
	var id uint64
	c.mu.Lock()
	at := c.trackedRouteIndex(name, connection)
	if at >= 0 {
		id = c.trackedRoutes[keyOf(name)][at].id
		c.untrackRoutesIf(keyOf(name), func(s trackedRoute) bool { return s.id == id })
	}
	c.mu.Unlock()
	if at < 0 {
		id = c.nextSubscriptionID()
	}
	if err := c.awaitDatapath(deadline); err != nil {
		return fmt.Errorf("Failed to unsubscribe: %w", err) //nolint:staticcheck // a node's own words
	}
	if err := c.datapath.Unsubscribe(connection, name, id); err != nil {
		return fmt.Errorf("Failed to unsubscribe: ack rejected by datapath: %w", err) //nolint:staticcheck // a node's own words
	}
	return nil
}

// CanDelete reports whether the node can delete its route of a name over a connection, which requires
// that it still remembers the route's subscription id. Names are compared by their hashes, not by their
// text.
func (n *Node) CanDelete(name *dataplanepb.Name, connection uint64) bool {
	process := n.process.Load()
	if process == nil {
		return false
	}
	process.mu.Lock()
	tracked := slices.Clone(process.trackedRoutes[keyOf(name)])
	process.mu.Unlock()
	// The controller still remembers a pin after its connection has ended, and a new connection may
	// reuse the connection id. So check the forwarding table too.
	return slices.ContainsFunc(tracked, func(s trackedRoute) bool { return s.connection == connection && n.datapath.hasSubscription(s) })
}

func (c *controller) isRouteTracked(name *dataplanepb.Name, connection uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.trackedRouteIndex(name, connection) >= 0
}

// untrackConnection stops tracking all routes over a connection.
func (c *controller) untrackConnection(connection uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range c.trackedRoutes {
		c.untrackRoutesIf(key, func(s trackedRoute) bool { return s.connection == connection })
	}
}

// nextSubscriptionID returns an unused subscription id. Id 0 is reserved for peers and applications.
func (c *controller) nextSubscriptionID() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastSubscriptionID++
	return c.lastSubscriptionID
}

// isCompleteName reports whether a name has both its hashed and its text form.
func isCompleteName(name *dataplanepb.Name) bool {
	return name.GetName() != nil && name.GetStrName() != nil
}

func connectionAck(linkID string, err error) *controllerpb.ConnectionAck {
	ack := &controllerpb.ConnectionAck{LinkId: linkID, Success: err == nil}
	if err != nil {
		ack.ErrorMsg = err.Error()
	}
	return ack
}

func routeAck(r *controllerpb.Route, err error) *controllerpb.RouteAck {
	ack := &controllerpb.RouteAck{Route: r, Success: err == nil}
	if err != nil {
		ack.ErrorMsg = err.Error()
	}
	return ack
}

func linkNotFound(r *controllerpb.Route) error {
	linkID := "<none>"
	if r.LinkId != nil {
		linkID = r.GetLinkId()
	}
	return fmt.Errorf("Connection with link_id %s not found", linkID) //nolint:staticcheck // a node's own words
}
