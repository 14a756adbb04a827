package config

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// LoadFleet reads a configuration file, and returns its fleet configuration and the file's warnings, such as
// ignored settings. It rejects a file with which no replica would start. The error may have several
// lines.
func LoadFleet(path string) (fleet *slimcppb.FleetConfig, warnings []string, err error) {
	return LoadFleetContext(context.Background(), path)
}

// LoadFleetContext is like LoadFleet, but stops waiting for a pipe when the context ends.
func LoadFleetContext(ctx context.Context, path string) (fleet *slimcppb.FleetConfig, warnings []string, err error) {
	return FleetOfLoaded(LoadContext(ctx, path))
}

// FleetOfLoaded returns the fleet configuration and the warnings of a file that is already loaded. Its
// arguments are the results of a function such as Load.
func FleetOfLoaded(settings *Config, err error) (*slimcppb.FleetConfig, []string, error) {
	if err != nil {
		return nil, nil, err
	}
	if problems := settings.Unserved(); len(problems) > 0 {
		return nil, nil, errors.New(Errors(problems).Error())
	}
	return FleetOf(settings), settings.Warnings, nil
}

// FleetOf returns the fleet configuration: the part of a replica's settings that all replicas share.
func FleetOf(settings *Config) *slimcppb.FleetConfig {
	fleet := &slimcppb.FleetConfig{
		Topology:         &slimcppb.Topology{SegmentsTemplate: settings.Topology.SegmentsTemplate},
		RegistrationAuth: string(settings.RegistrationAuth.Type),
		Graces: &slimcppb.Graces{
			FailoverMs:      inMilliseconds(settings.Sessions.FailoverGrace),
			DepartureMs:     inMilliseconds(settings.Sessions.DepartureGrace),
			ReplicaMs:       inMilliseconds(settings.Sessions.ReplicaGrace),
			DetachedMs:      inMilliseconds(settings.Sessions.DetachedGrace),
			TombstoneMs:     inMilliseconds(settings.Sessions.TombstoneRetention),
			NodeRetentionMs: inMilliseconds(settings.Sessions.NodeRetention),
		},
		EnforcedConnection: enforcedConnectionProto(settings.EnforceNodeConnection),
		Names:              settings.Names.Proto(),
		Guard:              settings.Guard.Proto(),
	}
	if hold := settings.Sessions.Hold; hold != nil {
		fleet.Graces.HoldMs = new(inMilliseconds(*hold))
	}
	if l := settings.Limits.Fleet; l != (FleetLimits{}) {
		fleet.Limits = &slimcppb.Limits{
			Groups: l.Groups, Links: l.Links, SessionsPerGroup: l.SessionsPerGroup, SessionsPerNode: l.SessionsPerNode,
			NamesPerNode: l.NamesPerNode, NamesPerGroup: l.NamesPerGroup,
		}
	}
	for _, segment := range settings.Topology.Segments {
		converted := &slimcppb.Segment{Name: segment.Name}
		for _, link := range segment.Links {
			converted.Links = append(converted.Links, &slimcppb.Adjacency{Group: link.Group, Neighbors: link.Neighbors})
		}
		fleet.Topology.Segments = append(fleet.Topology.Segments, converted)
	}
	// Sort the groups, so that the same file always yields the same fleet configuration.
	for _, group := range slices.Sorted(maps.Keys(settings.RegistrationAuth.Secrets)) {
		secret := groupSecret(group, settings.RegistrationAuth.Secrets[group])
		if old, ok := settings.RegistrationAuth.OldSecrets[group]; ok {
			secret.Old = groupSecret(group, old)
		}
		fleet.Secrets = append(fleet.Secrets, secret)
	}
	for _, group := range slices.Sorted(maps.Keys(settings.GroupConnections)) {
		own := &slimcppb.GroupConnection{Group: group, Settings: enforcedConnectionProto(settings.GroupConnections[group])}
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
