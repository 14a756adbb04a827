package northbound

import (
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/redact"
)

// maskConnections takes a node's credentials out of its list of connections.
func maskConnections(list *controllerpb.ConnectionListResponse) {
	maskedConfigCache{}.mask(list.GetEntries())
}

// maskRoutes takes a node's credentials out of its list of routes.
func maskRoutes(list *controllerpb.RouteListResponse) {
	m := maskedConfigCache{}
	for _, route := range list.GetEntries() {
		route.ProtoReflect().SetUnknown(nil)
		m.mask(route.GetConnections())
	}
}

// maskedConfigCache caches the masked form of each connection's configuration, since a node repeats a link's
// configuration with every route over that link.
type maskedConfigCache map[string]string

// mask removes credentials from connections. It also drops the fields that this version does not know,
// since they may contain secrets too.
func (m maskedConfigCache) mask(connections []*controllerpb.ConnectionEntry) {
	for _, connection := range connections {
		masked, known := m[connection.GetConfigData()]
		if !known {
			masked = redact.Config(connection.GetConfigData())
			m[connection.GetConfigData()] = masked
		}
		connection.ConfigData = masked
		connection.ProtoReflect().SetUnknown(nil)
	}
}
