package config_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestOwnKeysThatAreMisplacedOrMisspeltAreRefused(t *testing.T) {
	const (
		cluster = `cluster: {data_dir: d, endpoint: "127.0.0.1:1", insecure: true`
		bucket  = `s3: {url: "s3://b/p", access_key_id: i, secret_access_key: k}`
	)
	for file, want := range map[string]string{
		"names:\nrules: [{match: a/*/*, export: []}]":   "it belongs at names.rules",
		cluster + ", " + bucket + "}":                   "it belongs at cluster.snapshots.s3",
		cluster + ", snapshot: {" + bucket + "}}":       "did you mean snapshots?",
		cluster + "}\nsnapshots: {retain: 3}":           "it belongs at cluster.snapshots",
		cluster + "}\nretain: 3":                        "it belongs at cluster.snapshots.retain",
		cluster + ", snapshots: {keep: 3}}":             "accepted: interval, path, retain, s3",
		"guard:\nmode: enforce":                         "guard",
		"names:\nmode: report":                          "it belongs at names.mode",
		"data_dir: d":                                   "it belongs at cluster.data_dir",
		"keys: [a]":                                     "it belongs at encryption.keys",
		"reconciler: {sessions: {hold: 1h}}":            "it belongs at sessions",
		"limits: {sessions_per_grop: 3}":                "did you mean sessions_per_group?",
		"tracing: {fromat: json}":                       "did you mean format?",
		"enforce_node_connection: {test_dails: false}":  "did you mean test_dials?",
		"proxy_protocol: true":                          "bound.proxy_protocol",
		"database: {type: in_memory, audit: {file: a}}": "audit",
	} {
		if _, err := config.Parse("x.yaml", []byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", file, err, want)
		}
	}
}

func TestKeysWithTheWrongIndentationAreRefused(t *testing.T) {
	const north = `northbound: {endpoint: "127.0.0.1:1", tls: {insecure: true}`
	for file, want := range map[string]string{
		"topology:\nlinks: [{group: a, neighbors: [b]}]": "it belongs at topology.links",
		"segments: [{name: a}]":                          "it belongs at topology.segments",
		"southbound:\nendpoint: 127.0.0.1:1":             "it belongs at southbound.endpoint",
		"database.type: raft":                            "nest it",
		"encryption_keys: [abc]":                         "it belongs at encryption.keys",
		"admin:\nenabled: false":                         "it belongs at admin.enabled",
		north + ", database: {type: raft, path: d}}":     "it belongs at the top level",
		"config: {" + north + "}}":                       "its sections belong at the top level",
	} {
		if _, err := config.Parse("x.yaml", []byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", file, err, want)
		}
	}
}

// Upstream ignores them, so its users' files may have any of these.
func TestOtherUnknownKeysAreAccepted(t *testing.T) {
	for _, file := range []string{
		"region: eu", "url: https://a.example", "mode: production", "name: mine", "format: 2", "owner: {team: a}",
		"reconciler: {interval: 1s}", "limits: {comment: later}", "x-sessions: {hold: 1h}",
		"snapshots: &reused {retain: 3}", "links: none", "x-old: {database: {type: raft}}", "old: {database: {}}\ndatabase: {type: in_memory}",
		"reconciler: {database: {}}\ndatabase: {type: in_memory}", "format: 2\ntracing: {log_level: info}",
	} {
		settings, err := config.Parse("x.yaml", []byte(file))
		if err != nil {
			t.Errorf("%s: %v", file, err)
		} else if !strings.Contains(strings.Join(settings.Warnings, "\n"), "unknown key, ignored") {
			t.Errorf("%s: the warnings are %q", file, settings.Warnings)
		}
	}
}

func TestClusterPortFollowsALoopbackAdvertise(t *testing.T) {
	for keys, want := range map[string]string{
		`advertise: "127.0.0.2:7"`:                        "127.0.0.2:50053",
		`advertise: "[::1]:7"`:                            "[::1]:50053",
		`advertise: "LocalHost:7"`:                        "127.0.0.1:50053",
		`advertise: "192.0.2.1:7"`:                        "0.0.0.0:50053",
		`advertise: "127.0.0.1:7", endpoint: "0.0.0.0:7"`: "0.0.0.0:7",
	} {
		settings, err := config.Parse("x.yaml", []byte("cluster: {data_dir: d, insecure: true, "+keys+"}"))
		if err != nil {
			t.Errorf("%s: %v", keys, err)
		} else if got := settings.Cluster.Endpoint.Address; got != want {
			t.Errorf("%s: the port is at %s, want %s", keys, got, want)
		}
	}
}
