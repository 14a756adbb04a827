package config

import (
	"fmt"
	"math"
	"time"
)

const defaultHold = 24 * time.Hour

// decodeConfig decodes the top level of a file.
func (v value) decodeConfig(c *Config) {
	var guard object
	sections := fields{
		"northbound":              listeners(&c.Northbound, roleFields),
		"southbound":              listeners(&c.Southbound, nil),
		"reconciler":              optional(c.Reconciler.decode),
		"database":                c.Database.decode,
		"tracing":                 optional(c.Tracing.decode),
		"topology":                optional(topology(&c.Topology, &c.RegistrationAuth)),
		"names":                   optional(c.Names.decode),
		"guard":                   func(v value) { guard = c.Guard.decode(v) },
		"enforce_node_connection": optional(enforcedConnection(&c.EnforceNodeConnection, &c.GroupConnections)),
		"sessions":                optional(c.Sessions.decode),
		"limits":                  optional(c.Limits.decode),
		"cluster":                 optional(decodeCluster(&c.Cluster)),
		"audit":                   optional(c.Audit.decode),
		"encryption":              encryptionKeys(&c.EncryptionKeys),
		"admin":                   optional(c.Admin.decode),
		"local_socket":            optional(unixEndpoint(&c.LocalSocket)),
	}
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
		found.keys["names"].warn("rules without topology.registration_auth: a node names its own group, so it can pass for the owner")
	}
	if c.Cluster != nil && c.Cluster.Snapshots.S3.URL != "" && len(c.EncryptionKeys) == 0 && c.RegistrationAuth.Type == RegistrationSharedSecret {
		found.keys["cluster"].warn("uploads without encryption.keys: a first secret is refused, and a state with secrets is not uploaded")
	}
	if found.has("guard") && len(v.problems) == 0 {
		guard.checkGuard(c)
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
		v.problems = append(v.problems, first)
	}
}

// maxWorkers limits the goroutines of each work queue.
const maxWorkers = 1024

func (r *Reconciler) decode(v value) {
	found := v.decodeMap(fields{
		"max_requeues":            integer(&r.MaxRequeues, 0, math.MaxInt32),
		"base_retry_delay":        duration(&r.BaseRetryDelay),
		"reconcile_period":        duration(&r.ReconcilePeriod),
		"enable_orphan_detection": boolean(&r.EnableOrphanDetection),
		"workers":                 integer(&r.Workers, 0, math.MaxInt32),
	})
	if r.Workers > maxWorkers {
		found.keys["workers"].warn(fmt.Sprintf("value %d: accepted: at most %d; %[2]d are used", r.Workers, maxWorkers))
	}
	r.Workers = min(max(r.Workers, 1), maxWorkers)
}

// decode decodes the database section. It rejects null, since whoever writes the key intends to choose
// where the state is stored.
func (d *Database) decode(v value) {
	var path string
	kind, found := v.decodeVariant(map[string]fields{
		"in_memory": {},
		"inmemory":  {}, // the spelling that upstream's Helm chart documents
		"raft":      {"path": filePath(&path, "the path of a directory")},
		"sqlite":    {"path": filePath(&path, "the path of a file")},
	})
	switch kind {
	case "in_memory", "inmemory":
		*d = Database{Type: InMemory}
	case "raft":
		found.require("path", "the path of a directory")
		*d = Database{Type: Raft, Path: path}
	case "sqlite":
		found.require("path", "the path of a file")
		*d = Database{Type: Raft, Path: path + ".d", SQLitePath: path}
	}
}

func (s *Sessions) decode(v value) {
	v.decodeMap(fields{
		"failover_grace":      duration(&s.FailoverGrace),
		"departure_grace":     duration(&s.DepartureGrace),
		"replica_grace":       duration(&s.ReplicaGrace),
		"detached_grace":      duration(&s.DetachedGrace),
		"hold":                holdTime(&s.Hold),
		"node_retention":      duration(&s.NodeRetention),
		"tombstone_retention": duration(&s.TombstoneRetention),
		"shutdown_delay":      duration(&s.ShutdownDelay),
	})
}

// holdTime decodes sessions.hold, the time for which a node may be cut off. It leaves the field nil for
// the default value, so that a file that states the default also works on a cluster before schema 6.
func holdTime(to **time.Duration) decodeFunc {
	return func(v value) {
		limit := defaultHold
		if duration(&limit)(v); limit != defaultHold {
			*to = &limit
		}
	}
}
