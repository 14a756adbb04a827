package ledger

import (
	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// The methods in this file answer even while the ledger is stale, as it is each time that a channel
// ends at a hub. Their caller, package routewait, needs only a good estimate (protocol H14): a wrong
// answer costs a client a retry, or a round trip to the leader.

// LacksName reports whether the node neither has a route for a name nor announces it. It is false until
// the ledger has seen a route list.
func (l *Ledger) LacksName(name fsm.Name) bool {
	encoded, _ := encodeName(name.Wire())
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasEstimate() && l.estimatedNames.appCountByName[encoded] == 0 && !l.estimatedRoutes.hasRouteFor(encoded)
}

// hasEstimate reports whether estimatedRoutes and estimatedNames are usable: the ledger has seen a
// route list, and neither has reached its size limit.
func (l *Ledger) hasEstimate() bool {
	return l.estimatedRoutes != nil && l.estimatedRoutes.count < maxRoutes && l.estimatedNames.bytes <= maxNameBytes
}

// HasPeers reports whether the node has ever listed a connection to a sibling.
func (l *Ledger) HasPeers() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasPeers
}

func isPeer(connection *controllerpb.ConnectionEntry) bool {
	return connection.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER
}
