package config

import (
	"reflect"
	"slices"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// ChangedStartOnlyKeys returns the keys that a replica reads only at its start, and whose values differ between
// two configurations. A section that only one of them has is listed instead of its keys.
func ChangedStartOnlyKeys(running, file *Config) (keys []string) {
	before, after := startOnlySettings(running), startOnlySettings(file)
	for section, values := range before {
		if after[section] == nil {
			keys = append(keys, section)
			continue
		}
		for key, value := range values {
			if !reflect.DeepEqual(value, after[section][key]) {
				keys = append(keys, section+"."+key)
			}
		}
	}
	for section := range after {
		if before[section] == nil {
			keys = append(keys, section)
		}
	}
	if running.LocalSocket != file.LocalSocket { // It is in no section.
		keys = append(keys, "local_socket")
	}
	slices.Sort(keys)
	return keys
}

// startOnlySettings returns the settings that a replica reads only at its start, by section and key.
func startOnlySettings(c *Config) map[string]map[string]any {
	sections := map[string]map[string]any{
		"admin":      {"enabled": c.Admin.Enabled, "endpoint": c.Admin.Endpoint},
		"audit":      {"changes_file": c.Audit.ChangesFile, "denials_file": c.Audit.DenialsFile, "max_size": c.Audit.MaxSize},
		"database":   {"type": c.Database.Type, "path": c.Database.Path},
		"encryption": {"keys": c.EncryptionKeys},
		"sessions":   {"shutdown_delay": c.Sessions.ShutdownDelay},
		"tracing":    {"format": c.Tracing.Format, "opentelemetry": c.Tracing.OpenTelemetry},
		"topology.registration_auth": {
			"socket_path":   c.RegistrationAuth.SocketPath,
			"match_node_id": c.RegistrationAuth.MatchNodeID,
		},
		"limits": {
			"max_message_size":          c.Limits.MaxMessageSize,
			"sessions_per_replica":      c.Limits.SessionsPerReplica,
			"sessions_per_host":         c.Limits.SessionsPerHost,
			"registrations_per_second":  c.Limits.RegistrationsPerSecond,
			"connection_details":        c.Limits.ConnectionDetails,
			"northbound_calls":          c.Limits.NorthboundCalls,
			"northbound_calls_per_host": c.Limits.NorthboundCallsPerHost,
		},
		"reconciler": {
			"workers":                 c.Reconciler.Workers,
			"reconcile_period":        c.Reconciler.ReconcilePeriod,
			"base_retry_delay":        c.Reconciler.BaseRetryDelay,
			"max_requeues":            c.Reconciler.MaxRequeues,
			"enable_orphan_detection": c.Reconciler.EnableOrphanDetection,
		},
	}
	if c.Cluster != nil {
		sections["cluster"] = startOnlyClusterSettings(c.Cluster)
	}
	for api, listeners := range map[string][]Listener{"northbound": c.Northbound, "southbound": c.Southbound} {
		for i, listener := range listeners {
			section := api // The first listener is named without an index, whether or not the file has a list.
			if i > 0 {
				section = input.ItemPath(api, i)
			}
			sections[section] = startOnlyListenerSettings(listener)
			if api == "northbound" {
				sections[section]["allow_anonymous_admin"] = listener.AllowAnonymousAdmin
			}
		}
	}
	return sections
}

// startOnlyClusterSettings returns the settings of the cluster section that are read only at the start.
// It omits the replica's name and the settings by which a new replica finds its cluster, since a member
// ignores them even after a restart.
func startOnlyClusterSettings(c *Cluster) map[string]any {
	return map[string]any{
		"data_dir":                      c.DataDir,
		"endpoint":                      c.Endpoint,
		"advertise":                     c.Advertise,
		"insecure":                      c.Insecure,
		"tls.source":                    c.TLS.Source,
		"tls.client_ca":                 c.TLS.ClientCA,
		"tls.tls_version":               c.TLS.Version,
		"tls.peer_identity":             c.PeerIdentity,
		"raft.heartbeat_timeout":        c.Raft.HeartbeatTimeout,
		"raft.election_timeout":         c.Raft.ElectionTimeout,
		"raft.leader_lease_timeout":     c.Raft.LeaderLeaseTimeout,
		"raft.snapshot_threshold":       c.Raft.SnapshotThreshold,
		"raft.max_log_bytes":            c.Raft.MaxLogBytes,
		"autopilot.stabilization_time":  c.Autopilot.StabilizationTime,
		"autopilot.dead_server_cleanup": c.Autopilot.DeadServerCleanup,
		"autopilot.dead_after":          c.Autopilot.DeadAfter,
		"autopilot.min_quorum":          c.Autopilot.MinQuorum,
		"snapshots.interval":            c.Snapshots.Interval,
		"snapshots.retain":              c.Snapshots.Retain,
		"snapshots.path":                c.Snapshots.Path,
	}
}

func startOnlyListenerSettings(l Listener) map[string]any {
	return map[string]any{
		"endpoint":               l.Endpoint,
		"tls.insecure":           l.TLS.Insecure,
		"tls.source":             l.TLS.Source,
		"tls.client_ca":          l.TLS.ClientCA,
		"tls.tls_version":        l.TLS.Version,
		"auth":                   l.Auth,
		"proxies":                l.Proxies,
		"proxy_protocol":         l.ProxyProtocol,
		"keepalive.time":         l.Keepalive.Time,
		"keepalive.timeout":      l.Keepalive.Timeout,
		"max_concurrent_streams": l.MaxConcurrentStreams,
		"max_header_list_size":   l.MaxHeaderListSize,
	}
}
