package northbound

import (
	"github.com/slim-cp/slim-cp/internal/redact"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// maskConnections takes a node's credentials out of its list of connections.
func maskConnections(list *controllerpb.ConnectionListResponse) {
	masker{}.mask(list.GetEntries())
}

// maskRoutes takes a node's credentials out of its list of routes.
func maskRoutes(list *controllerpb.RouteListResponse) {
	m := masker{}
	for _, route := range list.GetEntries() {
		route.ProtoReflect().SetUnknown(nil)
		m.mask(route.GetConnections())
	}
}

// masker remembers the masked form of each configuration, since a node repeats that of a link with
// every route over it.
type masker map[string]string

// mask also drops the fields that this version does not know, since nobody has judged them harmless.
func (m masker) mask(connections []*controllerpb.ConnectionEntry) {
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
