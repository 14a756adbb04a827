package config

import (
	"maps"
	"slices"
	"strings"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Fleet returns the fleet configuration: the part of a replica's settings that all replicas share (protocol T1).
func (c *Config) Fleet() *slimcppb.FleetConfig {
	fleet := &slimcppb.FleetConfig{
		Topology:         &slimcppb.Topology{SegmentsTemplate: c.Topology.SegmentsTemplate},
		RegistrationAuth: string(c.RegistrationAuth.Type),
		Graces: &slimcppb.Graces{
			FailoverMs:      inMilliseconds(c.Sessions.FailoverGrace),
			DepartureMs:     inMilliseconds(c.Sessions.DepartureGrace),
			ReplicaMs:       inMilliseconds(c.Sessions.ReplicaGrace),
			DetachedMs:      inMilliseconds(c.Sessions.DetachedGrace),
			TombstoneMs:     inMilliseconds(c.Sessions.TombstoneRetention),
			NodeRetentionMs: inMilliseconds(c.Sessions.NodeRetention),
		},
		EnforcedConnection: enforcedConnectionProto(c.EnforceNodeConnection),
		Names:              c.Names.Proto(),
		RequiredServices:   slices.SortedFunc(slices.Values(c.Names.requiredServices()), compareServices),
		Guard:              c.Guard.Proto(),
	}
	if hold := c.Sessions.Hold; hold != nil {
		fleet.Graces.HoldMs = new(inMilliseconds(*hold))
	}
	if l := c.Limits.Fleet; l != (FleetLimits{}) {
		fleet.Limits = &slimcppb.Limits{
			Groups: l.Groups, Links: l.Links, SessionsPerGroup: l.SessionsPerGroup, SessionsPerNode: l.SessionsPerNode,
			NamesPerNode: l.NamesPerNode, NamesPerGroup: l.NamesPerGroup,
		}
	}
	for _, segment := range c.Topology.Segments {
		converted := &slimcppb.Segment{Name: segment.Name}
		for _, link := range segment.Links {
			converted.Links = append(converted.Links, &slimcppb.Adjacency{Group: link.Group, Neighbors: link.Neighbors})
		}
		fleet.Topology.Segments = append(fleet.Topology.Segments, converted)
	}
	// Sort the groups, so that the same file always yields the same fleet configuration.
	for _, group := range slices.Sorted(maps.Keys(c.RegistrationAuth.Secrets)) {
		secret := groupSecret(group, c.RegistrationAuth.Secrets[group])
		if old, ok := c.RegistrationAuth.OldSecrets[group]; ok {
			secret.Old = groupSecret(group, old)
		}
		fleet.Secrets = append(fleet.Secrets, secret)
	}
	for _, group := range slices.Sorted(maps.Keys(c.GroupConnections)) {
		own := &slimcppb.GroupConnection{Group: group, Settings: enforcedConnectionProto(c.GroupConnections[group])}
		fleet.GroupConnections = append(fleet.GroupConnections, own)
	}
	return fleet
}

func groupSecret(group string, value Secret) *slimcppb.GroupSecret {
	if value == Keep {
		return &slimcppb.GroupSecret{Group: group, Keep: true}
	}
	return &slimcppb.GroupSecret{Group: group, Secret: []byte(value.Reveal())}
}

func enforcedConnectionProto(settings EnforceNodeConnection) *slimcppb.EnforcedConnection {
	if settings == (EnforceNodeConnection{}) {
		return nil // Store no defaults, or the same file would get another fingerprint whenever the defaults change.
	}
	enforced := &slimcppb.EnforcedConnection{
		TimeoutMs: settings.Timeout, BackoffMs: settings.Backoff, NoKeepalive: settings.NoKeepalive, NoTestDials: settings.NoTestDials,
	}
	if keepalive := settings.Keepalive; keepalive != nil {
		enforced.Keepalive = &slimcppb.Keepalive{
			TcpKeepaliveMs:     inMilliseconds(keepalive.TCPKeepalive),
			Http2KeepaliveMs:   inMilliseconds(keepalive.HTTP2Keepalive),
			TimeoutMs:          inMilliseconds(keepalive.Timeout),
			KeepAliveWhileIdle: keepalive.KeepAliveWhileIdle,
		}
	}
	return enforced
}

func inMilliseconds(d time.Duration) uint64 { return uint64(d.Milliseconds()) }

// compareServices gives the required services an order that does not depend on that of the rules.
func compareServices(a, b *slimcppb.RequiredService) int {
	return strings.Compare(a.GetService(), b.GetService())
}
