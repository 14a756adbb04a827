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

	"github.com/slim-cp/slim-cp/auth"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/southbound"
)

// dialledNames remembers by which name each registered node has reached this replica. A connection
// outlives the certificate that had the name. The entry outlives the connection, so that the status
// still says why the node does not come back.
type dialledNames struct {
	mu     sync.Mutex
	byNode map[string]dialledName
}

// dialledName is how a node has reached this replica last.
type dialledName struct {
	listener, name string
	session        fsm.SessionName
}

// listenerOfStream is in the context of a stream on a listener with TLS.
type listenerOfStream struct {
	key      string
	security *auth.Security
}

type listenerKey struct{}

// markStreams has the streams of a southbound listener tell which one it is.
func markStreams(key string, security *auth.Security) grpc.ServerOption {
	if security == nil {
		return grpc.EmptyServerOption{}
	}
	return grpc.ChainStreamInterceptor(func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		return handle(service, markedStream{stream, context.WithValue(stream.Context(), listenerKey{}, listenerOfStream{key, security})})
	})
}

type markedStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (m markedStream) Context() context.Context { return m.ctx }

// follow notes the names of a service's sessions from now on.
func (d *dialledNames) follow(nodes *southbound.Service) {
	d.byNode = map[string]dialledName{}
	nodes.Observe(&southbound.Hooks{Ready: func(nodeID string, session fsm.SessionName) {
		if ctx, open := nodes.StreamContext(session); open {
			d.note(ctx, nodeID, session)
		}
	}})
}

// note counts only a name that the certificate holds, or held when the node came before. Whoever got in
// by another name does not check it, as some proxies do not.
func (d *dialledNames) note(ctx context.Context, nodeID string, session fsm.SessionName) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.byNode[nodeID]
	delete(d.byNode, nodeID)
	listener, secured := ctx.Value(listenerKey{}).(listenerOfStream)
	if !secured {
		return
	}
	for _, name := range namesInStream(ctx) {
		if listener.security.Holds(name) || before.listener == listener.key && before.name == name {
			d.byNode[nodeID] = dialledName{listener.key, name, session}
			return
		}
	}
}

// namesInStream returns what a client may have dialled, the most likely first. TLS names a host, but no
// IP address. That is the authority of the call, or else the address at which the connection has arrived.
func namesInStream(ctx context.Context) (names []string) {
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

// forgetGone drops the nodes that are no longer registered, and those that have moved to another replica.
func (d *dialledNames) forgetGone(nodes *southbound.Service, store *fsm.Store) {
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
		if d.byNode[nodeID] == entry { // The node may have come back meanwhile.
			delete(d.byNode, nodeID)
		}
		d.mu.Unlock()
	}
}

// dialledHost is a name with the ids of the nodes that dial it.
type dialledHost struct {
	name  string
	nodes []string
}

// hosts returns what the nodes of a listener dial, ordered by name.
func (d *dialledNames) hosts(listener string) (hosts []dialledHost) {
	byName := map[string][]string{}
	d.mu.Lock()
	for nodeID, entry := range d.byNode {
		if entry.listener == listener {
			byName[entry.name] = append(byName[entry.name], nodeID)
		}
	}
	d.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		hosts = append(hosts, dialledHost{name, byName[name]})
	}
	return hosts
}

// diallers names one of the nodes, and counts the others.
func (h dialledHost) diallers() string {
	if others := len(h.nodes) - 1; others > 0 {
		return fmt.Sprintf("node %s and %d more", slices.Min(h.nodes), others)
	}
	return "node " + h.nodes[0]
}
