package config_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
)

func TestChangedKeys(t *testing.T) {
	const north = `{endpoint: "127.0.0.1:1", tls: {insecure: true}}`
	const cluster = `cluster: {data_dir: /a, endpoint: "127.0.0.1:3", insecure: true`
	for _, c := range [][3]string{
		{"northbound: " + north, "northbound: [" + north + "]", ""},
		{"northbound: " + north, "northbound: [" + north + `, {endpoint: "unix:///a", tls: {insecure: true}}]`, "northbound[1]"},
		{"southbound: [" + north + `, {endpoint: "unix:///a", tls: {insecure: true}}]`, "southbound: " + north, "southbound[1]"},
		{cluster + "}", cluster + `, site_address: "a:1", join: ["a:3", "b:3"], bootstrap_expect: 2}`, ""},
		{cluster + "}", cluster + ", snapshots: {retain: 72}}", "cluster.snapshots.retain"},
		{"{}", cluster + "}", "cluster"},
		{"{}", "{sessions: {hold: 1h, shutdown_delay: 2s}, limits: {links: 5}}", "sessions.shutdown_delay"},
	} {
		before, err := config.Parse("", []byte(c[0]))
		if err != nil {
			t.Fatal(err)
		}
		after, err := config.Parse("", []byte(c[1]))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(config.ChangedStartOnlyKeys(before, after), ", "); got != c[2] {
			t.Errorf("from %s to %s: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

// keyChange gives a key another value in a file.
type keyChange struct {
	base       string // the file before the change, as lines for nested
	key, value string
	reported   string // the keys that wait for a restart after the change
}

const (
	itself  = "KEY" // stands for the changed key in keyChange.reported
	nothing = ""
)

// The files in which keyChanges changes a key.
const (
	plainListener = "LISTENER.endpoint: 127.0.0.1:1\nLISTENER.tls.insecure: true\n"
	tlsListener   = "LISTENER.endpoint: 127.0.0.1:1\nLISTENER.tls.source: {type: file, cert: c, key: k}\n"
	proxied       = plainListener + "LISTENER.proxies: [192.0.2.1]\n"
	basicAuth     = plainListener + "LISTENER.auth.type: basic\nLISTENER.auth.username: u\nLISTENER.auth.password: p\n"
	jwtAuth       = plainListener + "LISTENER.auth.type: jwt\nLISTENER.auth.key: {type: decoding, algorithm: ES256, key: {file: a}}\n"
	oidcAuth      = plainListener + "LISTENER.auth.type: oidc\nLISTENER.auth.issuer_url: https://a.example\nLISTENER.auth.audience: a\n"
	spireAuth     = plainListener + "LISTENER.auth.type: spire\n"

	raftDatabase = "database.type: raft\ndatabase.path: a\n"
	member       = "cluster.data_dir: a\ncluster.advertise: 192.0.2.1:1\ncluster.join: [a:1]\n" +
		"cluster.tls.source: {type: file, cert: c, key: k}\ncluster.tls.client_ca: {type: file, path: a}\n"
	bucket        = member + "cluster.snapshots.s3.url: s3://backups\n"
	bucketByKey   = bucket + "cluster.snapshots.s3.access_key_id: i\ncluster.snapshots.s3.secret_access_key: s\n"
	bucketByRole  = bucket + "cluster.snapshots.s3.platform_identity: true\n"
	bucketWithKMS = bucketByKey + "cluster.snapshots.s3.server_side_encryption: aws:kms\n"

	spireNodes = "topology.registration_auth.type: spire\ntopology.registration_auth.socket_path: /a\n"
	guarded    = "guard.trusted: [a]\nguard.mode: report\nnames.rules: [{match: $group/*/*, announce: [$group]}]\n"
	traced     = "tracing.opentelemetry.enabled: true\ntracing.opentelemetry.grpc.endpoint: a:1\n"
)

// keyChanges has a change of every key of the manual.
var keyChanges = []keyChange{
	{"", "LISTENER", "{endpoint: 127.0.0.1:1, tls: {insecure: true}}", "LISTENER.endpoint"},
	{"", "local_socket", "unix:///a", itself},
	{plainListener, "LISTENER.endpoint", "127.0.0.1:2", itself},
	{tlsListener, "LISTENER.tls.source", "{type: file, cert: d, key: k}", itself},
	{tlsListener, "LISTENER.tls.client_ca", "{type: file, path: a}", itself},
	{tlsListener, "LISTENER.tls.tls_version", "tls1.2", itself},
	{tlsListener, "LISTENER.tls.insecure", "true", itself},
	{plainListener, "LISTENER.auth.type", "spire", "LISTENER.auth"},
	{basicAuth, "LISTENER.auth.users", "{v: p}", "LISTENER.auth"},
	{basicAuth, "LISTENER.auth.username", "v", "LISTENER.auth"},
	{basicAuth, "LISTENER.auth.password", "q", "LISTENER.auth"},
	{jwtAuth, "LISTENER.auth.claims", "{issuer: a}", "LISTENER.auth"},
	{jwtAuth, "LISTENER.auth.key", "{type: decoding, algorithm: ES256, key: {file: b}}", "LISTENER.auth"},
	{jwtAuth, "LISTENER.auth.subject_binding", "warn", "LISTENER.auth"},
	{jwtAuth, "LISTENER.auth.policy", "{cel: a}", "LISTENER.auth"},
	{oidcAuth, "LISTENER.auth.ca_file", "a", "LISTENER.auth"},
	{oidcAuth, "LISTENER.auth.issuer_url", "https://b.example", "LISTENER.auth"},
	{oidcAuth, "LISTENER.auth.audience", "b", "LISTENER.auth"},
	{oidcAuth, "LISTENER.auth.jwks_ttl", "7s", "LISTENER.auth"},
	{spireAuth, "LISTENER.auth.socket_path", "/a", "LISTENER.auth"},
	{spireAuth, "LISTENER.auth.jwt_audiences", "[a]", "LISTENER.auth"},
	{spireAuth, "LISTENER.auth.trust_domains", "[a]", "LISTENER.auth"},
	{basicAuth, "northbound.roles", "{admin: {names: [u]}}", nothing},
	{plainListener, "northbound.allow_anonymous_admin", "true", itself},
	{proxied, "LISTENER.proxies", "[192.0.2.2]", itself},
	{proxied, "LISTENER.proxy_protocol", "true", itself},
	{plainListener, "LISTENER.keepalive.time", "7s", itself},
	{plainListener, "LISTENER.keepalive.timeout", "7s", itself},
	{plainListener, "LISTENER.max_concurrent_streams", "7", itself},
	{plainListener, "LISTENER.max_header_list_size", "7", itself},
	{raftDatabase, "database.type", "sqlite", "database.path"},
	{"", "database", "{type: raft, path: a}", "database.path, database.type"},
	{raftDatabase, "database.path", "b", itself},
	{member, "cluster.name", "b", nothing},
	{member, "cluster.data_dir", "b", "cluster.data_dir, cluster.snapshots.path"},
	{member, "cluster.endpoint", "0.0.0.0:7", itself},
	{member, "cluster.advertise", "192.0.2.2:1", itself},
	{member, "cluster.site_address", "a:1", nothing},
	{member, "cluster.tls", "{insecure: true}", "cluster.insecure, cluster.tls.client_ca, cluster.tls.source"},
	{member, "cluster.tls.source", "{type: file, cert: d, key: k}", itself},
	{member, "cluster.tls.client_ca", "{type: file, path: b}", itself},
	{member, "cluster.tls.tls_version", "tls1.2", itself},
	{member, "cluster.tls.insecure", "true", "cluster.insecure"},
	{member, "cluster.tls.peer_identity.mode", "require", "cluster.tls.peer_identity"},
	{member, "cluster.tls.peer_identity.names", "[a]", "cluster.tls.peer_identity"},
	{member, "cluster.insecure", "true", itself},
	{member, "cluster.bootstrap_expect", "3", nothing},
	{member, "cluster.join", "[b:1]", nothing},
	{member, "cluster.strict_init", "true", nothing},
	{member, "cluster.raft.heartbeat_timeout", "7s", "cluster.raft.election_timeout, cluster.raft.heartbeat_timeout"},
	{member, "cluster.raft.election_timeout", "7s", itself},
	{member, "cluster.raft.leader_lease_timeout", "7ms", itself},
	{member, "cluster.raft.snapshot_threshold", "7", itself},
	{member, "cluster.raft.max_log_bytes", "70MiB", itself},
	{member, "cluster.autopilot.stabilization_time", "7s", itself},
	{member, "cluster.autopilot.dead_server_cleanup", "false", itself},
	{member, "cluster.autopilot.dead_after", "7s", itself},
	{member, "cluster.autopilot.min_quorum", "7", itself},
	{member, "cluster.snapshots.interval", "7s", itself},
	{member, "cluster.snapshots.retain", "7", itself},
	{member, "cluster.snapshots.path", "b", itself},
	{bucketByKey, "cluster.snapshots.s3.url", "s3://others", nothing},
	{bucketByKey, "cluster.snapshots.s3.endpoint", "https://a.example", nothing},
	{bucketByKey, "cluster.snapshots.s3.region", "a", nothing},
	{bucketByKey, "cluster.snapshots.s3.addressing", "path", nothing},
	{bucketByKey, "cluster.snapshots.s3.ca_file", "a", nothing},
	{bucketByKey, "cluster.snapshots.s3.access_key_id", "j", nothing},
	{bucketByKey, "cluster.snapshots.s3.secret_access_key", "t", nothing},
	{bucketByKey, "cluster.snapshots.s3.server_side_encryption", "AES256", nothing},
	{bucketWithKMS, "cluster.snapshots.s3.kms_key_id", "a", nothing},
	{bucketByRole, "cluster.snapshots.s3.platform_identity", "false, access_key_id: i, secret_access_key: s", nothing},
	{"", "topology.links", "[{group: a, neighbors: [b]}]", nothing},
	{"", "topology.segments", "[{name: a, links: []}]", nothing},
	{"", "topology.segments-template", "'[]'", nothing},
	{"", "topology.registration_auth", "{type: shared_secret}", nothing},
	{spireNodes, "topology.registration_auth.socket_path", "/b", itself},
	{spireNodes, "topology.registration_auth.match_node_id", "true", itself},
	{"", "names.mode", "report", nothing},
	{"", "names.rules", "[{match: a/*/*, export: []}]", nothing},
	{guarded, "guard.trusted", "[b]", nothing},
	{guarded, "guard.mode", "enforce", nothing},
	{"", "sessions.failover_grace", "7s", nothing},
	{"", "sessions.departure_grace", "7s", nothing},
	{"", "sessions.replica_grace", "7s", nothing},
	{"", "sessions.detached_grace", "7s", nothing},
	{"", "sessions.hold", "7s", nothing},
	{"", "sessions.node_retention", "7s", nothing},
	{"", "sessions.tombstone_retention", "7s", nothing},
	{"", "sessions.shutdown_delay", "7s", itself},
	{"", "reconciler.workers", "7", itself},
	{"", "reconciler.reconcile_period", "7s", itself},
	{"", "reconciler.base_retry_delay", "7s", itself},
	{"", "reconciler.max_requeues", "7", itself},
	{"", "reconciler.enable_orphan_detection", "true", itself},
	{"", "enforce_node_connection.backoff", "7", nothing},
	{"", "enforce_node_connection.timeout", "7", nothing},
	{"", "enforce_node_connection.keepalive", "off", nothing},
	{"", "enforce_node_connection.test_dials", "false", nothing},
	{"", "enforce_node_connection.groups", "{a: {timeout: 7}}", nothing},
	{"", "limits.max_message_size", "7", itself},
	{"", "limits.sessions_per_replica", "7", itself},
	{"", "limits.sessions_per_host", "7", itself},
	{"", "limits.registrations_per_second", "7", itself},
	{"", "limits.connection_details", "7", itself},
	{"", "limits.northbound_calls", "7", itself},
	{"", "limits.northbound_calls_per_host", "7", itself},
	{"", "limits.groups", "7", nothing},
	{"", "limits.links", "7", nothing},
	{"", "limits.sessions_per_group", "7", nothing},
	{"", "limits.sessions_per_node", "7", nothing},
	{"", "limits.names_per_node", "7", nothing},
	{"", "limits.names_per_group", "7", nothing},
	{"", "encryption.keys", "[" + strings.Repeat("A", 43) + "=]", itself},
	{"", "audit.changes_file", "a", itself},
	{"", "audit.denials_file", "a", itself},
	{"", "audit.max_size", "7", itself},
	{"", "admin.enabled", "false", itself},
	{"", "admin.endpoint", "127.0.0.1:1", itself},
	{"", "tracing.log_level", "debug", nothing},
	{"", "tracing.format", "json", itself},
	{traced, "tracing.opentelemetry.enabled", "false", "tracing.opentelemetry"},
	{traced, "tracing.opentelemetry.grpc.endpoint", "b:1", "tracing.opentelemetry"},
	{traced, "tracing.opentelemetry.grpc.headers", "{a: b}", "tracing.opentelemetry"},
	{traced, "tracing.opentelemetry.grpc.tls", "{ca_source: {type: file, path: a}}", "tracing.opentelemetry"},
	{traced, "tracing.opentelemetry.grpc.tls.insecure", "true", "tracing.opentelemetry"},
	{traced, "tracing.opentelemetry.sample_percent", "7", "tracing.opentelemetry"},
	{traced, "tracing.opentelemetry.service_name", "a", "tracing.opentelemetry"},
	{traced, "tracing.opentelemetry.service_version", "a", "tracing.opentelemetry"},
	{traced, "tracing.opentelemetry.environment", "a", "tracing.opentelemetry"},
}

// keyChangesByListener returns keyChanges, with each change of LISTENER once for each kind of listener.
func keyChangesByListener() (all []keyChange) {
	for _, c := range keyChanges {
		listeners := []string{"northbound"}
		if strings.HasPrefix(c.key, "LISTENER") {
			listeners = append(listeners, "southbound")
		}
		for _, listener := range listeners {
			expand := strings.NewReplacer("LISTENER", listener).Replace
			reported := strings.Replace(c.reported, itself, c.key, 1)
			all = append(all, keyChange{expand(c.base), expand(c.key), c.value, expand(reported)})
		}
	}
	return all
}

func TestWhichKeysNeedARestart(t *testing.T) {
	for _, c := range keyChangesByListener() {
		t.Run(c.key, func(t *testing.T) {
			before, err := config.Parse("before", nested(c.base))
			if err != nil {
				t.Fatal(err)
			}
			after, err := config.Parse("after", nested(c.base+c.key+": "+c.value+"\n"))
			if err != nil {
				t.Fatal(err)
			}
			if reflect.DeepEqual(before, after) {
				t.Fatalf("the value %s changes nothing", c.value)
			}
			reported := config.ChangedStartOnlyKeys(before, after)
			if got := strings.Join(reported, ", "); got != c.reported {
				t.Errorf("got %q, want %q", got, c.reported)
			}
			for _, key := range reported {
				if _, err := config.Explain(key); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

func TestEveryKeyIsComparedOrNeedsNoRestart(t *testing.T) {
	needNoRestart := append(fleetdoc.Keys(), "tracing.log_level", "northbound.roles", "cluster.site_address", "cluster.snapshots.s3",
		"cluster.name", "cluster.join", "cluster.bootstrap_expect", "cluster.strict_init")
	changes := keyChangesByListener()
	for _, key := range config.KeyNames() {
		at := slices.IndexFunc(changes, func(c keyChange) bool { return c.key == key })
		hasKey := func(section string) bool { return strings.HasPrefix(key+".", section+".") }
		switch {
		case at < 0:
			t.Errorf("add a change of %s to keyChanges", key)
		case changes[at].reported == nothing && !slices.ContainsFunc(needNoRestart, hasKey):
			t.Errorf("a change of %s would get no note", key)
		}
	}
}
