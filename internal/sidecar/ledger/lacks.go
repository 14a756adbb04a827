package ledger

import (
	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// The wait for routes needs only a good guess (protocol H14): a wrong one costs a client a retry or a round trip to
// the leader. So these answers outlast the doubts that silence the rest of the ledger. Each channel that ends at a
// hub raises such a doubt.

// Lacks reports whether the node neither has a route of a name nor announces it. It is false until a list has passed.
func (l *Ledger) Lacks(name fsm.Name) bool {
	encoded, _ := encode(name.Wire())
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasGuess() && l.lastNames.names[encoded] == 0 && !l.lastRoutes.routesName(encoded)
}

// hasGuess reports whether a list has passed, and no bound has kept anything out of lastRoutes or lastNames.
func (l *Ledger) hasGuess() bool {
	return l.lastRoutes != nil && l.lastRoutes.count < maxRoutes && l.lastNames.bytes <= maxNameBytes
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
