package brief

import (
	"slices"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// Connections shortens decoded entries in place. It leaves out the connections to peers, and of a
// configuration all but whether it has a keepalive.
func Connections(entries []*controllerpb.ConnectionEntry) []*controllerpb.ConnectionEntry {
	kept := slices.DeleteFunc(entries, func(entry *controllerpb.ConnectionEntry) bool {
		return entry.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_PEER
	})
	for _, entry := range kept {
		entry.ConfigData = push.BriefConfig(entry.GetConfigData())
	}
	return kept
}

// Routes applies Connections to each entry, and leaves out those that have no connection then.
func Routes(entries []*controllerpb.RouteEntry) []*controllerpb.RouteEntry {
	return slices.DeleteFunc(entries, func(entry *controllerpb.RouteEntry) bool {
		entry.Connections = Connections(entry.GetConnections())
		return len(entry.GetConnections()) == 0
	})
}
