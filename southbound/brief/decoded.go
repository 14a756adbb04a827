package brief

import (
	"slices"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// Connections shortens a node's decoded connection list in place. It removes the connections to peers,
// and reduces each configuration to whether it has a keepalive.
func Connections(entries []*controllerpb.ConnectionEntry) []*controllerpb.ConnectionEntry {
	kept := slices.DeleteFunc(entries, func(entry *controllerpb.ConnectionEntry) bool {
		return entry.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER
	})
	for _, entry := range kept {
		entry.ConfigData = push.BriefConfig(entry.GetConfigData())
	}
	return kept
}

// Routes shortens a node's decoded route list. It shortens each entry's connections as Connections
// does, and removes the entries that have none left.
func Routes(entries []*controllerpb.RouteEntry) []*controllerpb.RouteEntry {
	return slices.DeleteFunc(entries, func(entry *controllerpb.RouteEntry) bool {
		entry.Connections = Connections(entry.GetConnections())
		return len(entry.GetConnections()) == 0
	})
}
