package config_test

import (
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

// What docs/config.md calls a default is what a file without the key means, and the key
// is one that the program knows.
func TestDocumentedDefaults(t *testing.T) {
	const cluster = "cluster.data_dir: data\ncluster.advertise: 192.0.2.1:1\ncluster.insecure: true\ncluster.name: cp\n"
	count := 0
	for _, described := range config.Keys() {
		literal := regexp.MustCompile("^`([^`]+)`($|,)").FindStringSubmatch(described.Default)
		if literal == nil {
			continue
		}
		key, value := strings.Replace(described.Name, "LISTENER", "northbound", 1), literal[1]
		base := cluster
		if strings.HasPrefix(key, "database.") {
			base = ""
		}
		if strings.HasPrefix(key, "northbound.") {
			base = "northbound.endpoint: 127.0.0.1:1\nnorthbound.tls.source: {type: file, cert: c, key: k}\n" + map[string]string{
				"northbound.auth.jwks_ttl":      "northbound.auth.type: oidc\nnorthbound.auth.issuer_url: https://a.example\nnorthbound.auth.audience: a\n",
				"northbound.auth.jwt_audiences": "northbound.auth.type: spire\n",
			}[key]
		}
		if strings.HasPrefix(key, "tracing.opentelemetry.") && key != "tracing.opentelemetry.enabled" {
			base = "tracing.opentelemetry.enabled: true\n"
		}
		if strings.HasPrefix(key, "cluster.snapshots.s3.") {
			base += "cluster.snapshots.s3.url: s3://backups\n" +
				"cluster.snapshots.s3.access_key_id: i\ncluster.snapshots.s3.secret_access_key: s\n"
		}
		if strings.Contains(base, key+":") {
			continue // a default that needs another file
		}
		count++
		without, err := config.Parse("x.yaml", nested(base))
		if err != nil {
			t.Fatal(err)
		}
		with, err := config.Parse("x.yaml", nested(base+key+": "+value+"\n"))
		if err != nil {
			t.Errorf("%s: %v", key, err)
			continue
		}
		if len(with.Warnings) != len(without.Warnings) {
			t.Errorf("%s: %v", key, with.Warnings)
		}
		with.Database.IsDefault = without.Database.IsDefault // The store is the same, whoever chose it.
		if !reflect.DeepEqual(with, without) {
			t.Errorf("%s: %s is not the default", key, value)
		}
	}
	if count < 20 {
		t.Errorf("%d defaults were found", count)
	}
}

// nested makes a YAML file of lines "a.b.c: value".
func nested(lines string) []byte {
	root := map[string]any{}
	for line := range strings.Lines(lines) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		at := root
		parts := strings.Split(key, ".")
		for _, part := range parts[:len(parts)-1] {
			if _, ok := at[part].(map[string]any); !ok {
				at[part] = map[string]any{}
			}
			at = at[part].(map[string]any)
		}
		at[parts[len(parts)-1]] = value
	}
	return []byte(flow(root))
}

// flow writes YAML in one line.
func flow(value any) string {
	table, ok := value.(map[string]any)
	if !ok {
		return value.(string)
	}
	var items []string
	for key, item := range table {
		items = append(items, key+": "+flow(item))
	}
	return "{" + strings.Join(items, ", ") + "}"
}
