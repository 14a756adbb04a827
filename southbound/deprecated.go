package southbound

import (
	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	pausable "github.com/slim-cp/slim-cp/southbound/listener"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// These constants describe what nodes are sent.
//
// Deprecated: Use [push.KeepConfig], [push.MaxRoutes] and [push.MaxBytes].
const (
	KeepConfig       = push.KeepConfig
	MaxCommandRoutes = push.MaxRoutes
	MaxCommandBytes  = push.MaxBytes
)

// Listener is a listener that can be paused.
//
// Deprecated: Use [pausable.Listener].
type Listener = pausable.Listener

// Listen binds a listener that is paused.
//
// Deprecated: Use [pausable.Listen].
func Listen(network, address string) (*Listener, error) { return pausable.Listen(network, address) }

// ClientConfig renders a link's configuration for a delta command.
//
// Deprecated: Use [push.ClientConfig].
func ClientConfig(link *fsm.Link, enforced *slimcppb.EnforcedConnection) string {
	return push.ClientConfig(link, enforced)
}

// ServerConfig renders a link for a full state.
//
// Deprecated: Use [push.ServerConfig].
func ServerConfig(link *fsm.Link, enforced *slimcppb.EnforcedConnection) string {
	return push.ServerConfig(link, enforced)
}

// Connection builds the wire form of a link.
//
// Deprecated: Use [push.Connection].
func Connection(link *fsm.Link, config string) *controllerpb.Connection {
	return push.Connection(link, config)
}

// Route builds the wire form of a route over a link.
//
// Deprecated: Use [push.Route].
func Route(name fsm.Name, linkID string) *controllerpb.Route { return push.Route(name, linkID) }

// EndpointURL returns the URL that the source of a link dials.
//
// Deprecated: Use [push.EndpointURL].
func EndpointURL(link *fsm.Link) string { return push.EndpointURL(link) }

// Proven reports whether the endpoint of a link was reached within the hour.
//
// Deprecated: Use [push.Proven].
func Proven(view *fsm.View, link *fsm.Link) bool { return push.Proven(view, link) }
