package server

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/southbound"
)

// dialledNames remembers the host name by which each registered node has reached this replica. The node
// stays connected if a new certificate lacks that name, but could not reconnect, and the status warns
// of that. An entry is kept after its connection ends, so that the status can still explain why the
// node does not come back.
type dialledNames struct {
	mu     sync.Mutex
	byNode map[string]dialledName
}

// dialledName is the listener and the host name by which a node last reached this replica.
type dialledName struct {
	listenerKey, hostName string
	session               fsm.SessionName
}

// streamListener identifies the TLS listener on which a stream arrived. It is stored in the stream's context.
type streamListener struct {
	key      string
	security *auth.Security
}

type streamListenerKey struct{}

// tagStreamsWithListener returns a server option that adds a streamListener to the context of each
// stream of a southbound listener with TLS.
func tagStreamsWithListener(key string, security *auth.Security) grpc.ServerOption {
	if security == nil {
		return grpc.EmptyServerOption{}
	}
	return grpc.ChainStreamInterceptor(func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		return handle(service, taggedStream{stream, context.WithValue(stream.Context(), streamListenerKey{}, streamListener{key, security})})
	})
}

type taggedStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (m taggedStream) Context() context.Context { return m.ctx }

// observeRegistrations records, for each node that the service registers from now on, the host name
// that the node dialled.
func (d *dialledNames) observeRegistrations(nodes *southbound.Service) {
	d.byNode = map[string]dialledName{}
	nodes.Observe(&southbound.Hooks{Ready: func(nodeID string, session fsm.SessionName) {
		if ctx, open := nodes.StreamContext(session); open {
			d.record(ctx, nodeID, session)
		}
	}})
}

// record stores the host name that a node has dialled, but only if the certificate contains it, or did
// when the node connected before. A client that connected by another name evidently does not verify
// names, like some proxies.
func (d *dialledNames) record(ctx context.Context, nodeID string, session fsm.SessionName) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.byNode[nodeID]
	delete(d.byNode, nodeID)
	listener, secured := ctx.Value(streamListenerKey{}).(streamListener)
	if !secured {
		return
	}
	for _, name := range possibleDialledHosts(ctx) {
		if listener.security.IsValidFor(name) || before.listenerKey == listener.key && before.hostName == name {
			d.byNode[nodeID] = dialledName{listener.key, name, session}
			return
		}
	}
}

// possibleDialledHosts returns the hosts that a client may have dialled, the most likely first. TLS carries a
// host name but no IP address, so without a name it returns the IP addresses in the call's authority
// and the connection's local address.
func possibleDialledHosts(ctx context.Context) (names []string) {
	client, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	if info, ok := client.AuthInfo.(credentials.TLSInfo); ok && info.State.ServerName != "" {
		return []string{strings.ToLower(info.State.ServerName)}
	}
	for _, address := range append(metadata.ValueFromIncomingContext(ctx, ":authority"), fmt.Sprint(client.LocalAddr)) {
		if host, _, err := net.SplitHostPort(address); err == nil && net.ParseIP(host) != nil {
			names = append(names, host)
		}
	}
	return names
}

// forgetGoneNodes drops the nodes that are no longer registered, and those that have moved to another replica.
func (d *dialledNames) forgetGoneNodes(nodes *southbound.Service, store *fsm.Store) {
	d.mu.Lock()
	entries := maps.Clone(d.byNode)
	d.mu.Unlock()
	view := store.View()
	for nodeID, entry := range entries {
		if _, open := nodes.StreamContext(entry.session); open {
			continue
		}
		node, registered := view.Node(nodeID)
		if registered && !slices.ContainsFunc(node.Sessions, func(s fsm.Session) bool { return s.Name.ReplicaID != entry.session.ReplicaID }) {
			continue
		}
		d.mu.Lock()
		if d.byNode[nodeID] == entry { // Delete only an unchanged entry: the node may have come back meanwhile.
			delete(d.byNode, nodeID)
		}
		d.mu.Unlock()
	}
}

// dialledHost is a host name with the ids of the nodes that dial it.
type dialledHost struct {
	name    string
	nodeIDs []string
}

// hostsOfListener returns the host names that the nodes of a listener dial, sorted by name.
func (d *dialledNames) hostsOfListener(listener string) (hosts []dialledHost) {
	byName := map[string][]string{}
	d.mu.Lock()
	for nodeID, entry := range d.byNode {
		if entry.listenerKey == listener {
			byName[entry.hostName] = append(byName[entry.hostName], nodeID)
		}
	}
	d.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		hosts = append(hosts, dialledHost{name, byName[name]})
	}
	return hosts
}

// describeNodes returns a text that names one of the nodes, and counts the others.
func (h dialledHost) describeNodes() string {
	if others := len(h.nodeIDs) - 1; others > 0 {
		return fmt.Sprintf("node %s and %d more", slices.Min(h.nodeIDs), others)
	}
	return "node " + h.nodeIDs[0]
}
