package config

import (
	"fmt"
	"math"
	"time"
)

const defaultHold = 24 * time.Hour

// keys returns the top-level keys, from which all others can be reached.
func (c *Config) keys() table {
	return table{
		{
			name: "northbound", decode: listeners(&c.Northbound, northboundKeys), items: listenerKeys(c.Northbound, northboundKeys),
			byDefault: "port 50051, plaintext, for callers on this machine only",
			meaning:   "the listener for operators, or a list of them",
		},
		{
			name: "southbound", decode: listeners(&c.Southbound, southboundKeys), items: listenerKeys(c.Southbound, southboundKeys),
			byDefault: "port 50052 on all addresses, plaintext", meaning: "the listener for nodes, or a list of them",
		},
		{
			name: "local_socket", isOwn: true, decode: optional(unixEndpoint(&c.LocalSocket)), startOnly: &c.LocalSocket,
			byDefault: "none",
			meaning: "`unix:///PATH` of a further northbound socket, " +
				"which gives the role `admin` to the replica's user and group. A replica that cannot open it warns, and goes on. " +
				"Commands [try `unix:///run/slim-cp/api.sock`](operate.md#on-a-replicas-machine) by themselves, " +
				"so only a replica with the northbound port 50051 opens that path",
		},
		// LISTENER is no key of a file. Under this name the manual describes the keys of all listeners once.
		{name: anyListener, below: northboundKeys(new(Listener))},
		{name: "database", decode: c.Database.decode, below: c.Database.keys()},
		{name: "cluster", isOwn: true, decode: optional(decodeCluster(&c.Cluster)), below: c.Cluster.keys()},
		{name: "topology", decode: optional(c.decodeTopology), below: c.topologyKeys()},
		{name: "names", isOwn: true, decode: optional(c.Names.decode), below: c.Names.keys()},
		{name: "guard", isOwn: true, decode: c.Guard.decode, below: c.Guard.keys()},
		{name: "sessions", isOwn: true, decode: optional(c.Sessions.keys().decode), below: c.Sessions.keys()},
		{name: "reconciler", decode: optional(c.Reconciler.decode), below: c.Reconciler.keys()},
		{name: "enforce_node_connection", decode: optional(c.connectionKeys().decode), below: c.connectionKeys()},
		{name: "limits", isOwn: true, decode: optional(c.Limits.keys().decode), below: c.Limits.keys()},
		{name: "encryption", isOwn: true, decode: c.decodeEncryption, below: c.encryptionSectionKeys()},
		{name: "audit", isOwn: true, decode: optional(c.Audit.decode), below: c.Audit.keys()},
		{name: "admin", isOwn: true, decode: optional(c.Admin.decode), below: c.Admin.keys()},
		{name: "tracing", decode: optional(c.Tracing.decode), below: c.Tracing.keys()},
	}
}

// decodeConfig decodes the top level of a file.
func (v value) decodeConfig(c *Config) {
	sections := c.keys().fields()
	v.topLevel = v.readObject()
	found := v.decodeMap(sections)
	v.hasSection = len(found.keys) == 0 // An explicit {} asks for all defaults, and so does not count as a blank file.
	for key := range sections {
		// A null section does not keep a file from counting as blank, since a program that generates
		// the file writes null for what it did not find. Nor does "tracing", which a node's file has
		// too.
		v.hasSection = v.hasSection || found.hasValue(key) && key != "tracing"
	}
	c.IsNodesFile = found.has("services") && !v.hasSection
	found.checkDatabaseConflict(c.Cluster, c.Database)
	if found.has("names") && len(c.Names.Rules) > 0 && c.RegistrationAuth.Type == RegistrationNone {
		found.keys["names"].Warn("rules without topology.registration_auth: a node names its own group, so it can pass for the owner")
	}
	if c.Cluster != nil && c.Cluster.Snapshots.S3.URL != "" && len(c.EncryptionKeys) == 0 && c.RegistrationAuth.Type == RegistrationSharedSecret {
		found.keys["cluster"].Warn("uploads without encryption.keys: a first secret is refused, and a state with secrets is not uploaded")
	}
	if found.has("guard") && len(v.Problems) == 0 {
		found.keys["guard"].readObject().checkGuard(c)
	}
	v.chooseAdminEndpoint(c)
	if !found.hasValue("northbound") {
		v.checkDefaultEndpointFree("northbound", c.Northbound[0].Endpoint)
	}
	if !found.hasValue("southbound") {
		v.checkDefaultEndpointFree("southbound", c.Southbound[0].Endpoint)
	}
}

// checkDefaultEndpointFree adds an error if a key of the file uses the default endpoint of a listener
// that the file omits.
func (v value) checkDefaultEndpointFree(key string, e Endpoint) {
	identity, _ := e.canonicalKey()
	if first, taken := v.usedEndpoints[identity]; taken {
		first.Text = fmt.Sprintf("value %q: the same endpoint as %s (the default): accepted: each endpoint once", e.String(), key)
		v.Problems = append(v.Problems, first)
	}
}

// maxWorkers limits the goroutines of each work queue.
const maxWorkers = 1024

func (r *Reconciler) keys() table {
	return table{{
		name: "workers", decode: integer(&r.Workers, 0, math.MaxInt32), startOnly: &r.Workers,
		byDefault: "`4`", meaning: "workers of each work queue, at most 1024",
	}, {
		name: "reconcile_period", decode: duration(&r.ReconcilePeriod), startOnly: &r.ReconcilePeriod,
		byDefault: "`60s`", meaning: "how often each node is checked; `0s`: never",
	}, {
		name: "base_retry_delay", decode: duration(&r.BaseRetryDelay), startOnly: &r.BaseRetryDelay,
		byDefault: "`200ms`", meaning: "delay after a node answered with an error, doubled each time",
	}, {
		name: "max_requeues", decode: integer(&r.MaxRequeues, 0, math.MaxInt32), startOnly: &r.MaxRequeues,
		byDefault: "`15`", meaning: "after this many failures in a row the node waits for an event or a sweep",
	}, {
		name: "enable_orphan_detection", decode: boolean(&r.EnableOrphanDetection), startOnly: &r.EnableOrphanDetection,
		byDefault: "`false`", meaning: "remove links from nodes that this control plane does not know",
	}}
}

func (r *Reconciler) decode(v value) {
	found := v.decodeMap(r.keys().fields())
	if r.Workers > maxWorkers {
		found.keys["workers"].Warn(fmt.Sprintf("value %d: accepted: at most %d; %[2]d are used", r.Workers, maxWorkers))
	}
	r.Workers = min(max(r.Workers, 1), maxWorkers)
}

// keys returns the keys of the type raft.
func (d *Database) keys() table {
	return table{{
		name: "type", decode: ignore, startOnly: &d.Type,
		byDefault: "`in_memory`",
		meaning: "where the state is kept: `in_memory` or `raft`; `sqlite`, as upstream's files say, " +
			"means `raft` in the directory `PATH.d`; a database at `PATH` is [imported once](migrate.md)",
	}, {
		name: "path", decode: filePath(&d.Path, "the path of a directory"), startOnly: &d.Path,
		byDefault: "required with `raft`", meaning: "the directory of the log",
	}}
}

// decode decodes the database section. It rejects null, since whoever writes the key intends to choose
// where the state is stored.
func (d *Database) decode(v value) {
	kind, found := v.decodeVariant(map[string]fields{
		"in_memory": {},
		"inmemory":  {}, // the spelling that upstream's Helm chart documents
		"raft":      d.keys().fields(),
		"sqlite":    {"path": filePath(&d.SQLitePath, "the path of a file")},
	})
	switch kind {
	case "in_memory", "inmemory":
		*d = Database{Type: InMemory}
	case "raft":
		found.require("path", "the path of a directory")
		*d = Database{Type: Raft, Path: d.Path}
	case "sqlite":
		found.require("path", "the path of a file")
		*d = Database{Type: Raft, Path: d.SQLitePath + ".d", SQLitePath: d.SQLitePath}
	}
}

func (s *Sessions) keys() table {
	return table{{
		name: "failover_grace", decode: duration(&s.FailoverGrace),
		byDefault: "`1s`", meaning: "time from the end of a node's stream until another node of its group takes its links",
	}, {
		name: "departure_grace", decode: duration(&s.DepartureGrace),
		byDefault: "`10s`",
		meaning:   "time from the end of the stream of a group's last node until its links and names are removed",
	}, {
		name: "replica_grace", decode: duration(&s.ReplicaGrace),
		byDefault: "`5s`",
		meaning: "time from the loss of a replica until its nodes that did not connect elsewhere depart, " +
			"if another node of the group can take their links",
	}, {
		name: "detached_grace", decode: duration(&s.DetachedGrace),
		byDefault: "`10m`",
		meaning: "how long a node without a stream stays if no peer can replace it, " +
			"and its replica was lost or a link that it accepts still works",
	}, {
		name: "hold", decode: holdTime(&s.Hold),
		byDefault: "`24h`",
		meaning: "how long a node with a [sidecar](sidecar.md) keeps its links while it cannot reach the cluster; " +
			"`0s`: no limit",
	}, {
		name: "node_retention", decode: duration(&s.NodeRetention),
		byDefault: "`24h`", meaning: "how long a departed node stays listed",
	}, {
		name: "tombstone_retention", decode: duration(&s.TombstoneRetention),
		byDefault: "`1m`", meaning: "how long a deleted link or route stays listed",
	}, {
		name: "shutdown_delay", decode: duration(&s.ShutdownDelay), startOnly: &s.ShutdownDelay,
		byDefault: "`1s`", meaning: "time between the pause of the listeners and the end of the streams; at most `10s` is waited",
	}}
}

// holdTime decodes sessions.hold, the time for which a node may be cut off. It leaves the field nil for
// the default value, so that a file that states the default equals one that leaves it out.
func holdTime(to **time.Duration) decodeFunc {
	return func(v value) {
		limit := defaultHold
		if duration(&limit)(v); limit != defaultHold {
			*to = &limit
		}
	}
}
