package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

func TestStatusNamesReloadedKeysThatNeedARestart(t *testing.T) {
	file := fmt.Sprintf(`admin: {enabled: false}
northbound: {endpoint: "127.0.0.1:%d", tls: {insecure: true}}
southbound: {endpoint: "127.0.0.1:%d", tls: {insecure: true}, keepalive: {time: 10s}}
`, process.FreePort(t), process.FreePort(t))
	r := startReloadable(t, file)
	until(t, "nodes are let in", r.Serving)
	for _, c := range []struct{ edited, want string }{
		{file + "reconciler: {workers: 2}\nlimits: {sessions_per_host: 7}", "only at a restart: limits.sessions_per_host, reconciler.workers"},
		{strings.Replace(file, "10s", "11s", 1), "only at a restart: southbound.keepalive.time"},
		{file + "tracing: {log_level: debug}\nreconciler: {workers: 4}", ""},
		{file, ""},
	} {
		r.write(c.edited)
		r.wantNote(c.edited, c.want)
	}
}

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
		if got := strings.Join(changedStartOnlyKeys(before, after), ", "); got != c[2] {
			t.Errorf("from %s to %s: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

func TestEveryKeyIsComparedOrNeedsNoRestart(t *testing.T) {
	settings := config.Default()
	settings.Cluster = &config.Cluster{}
	known := append(fleetdoc.Keys(), "tracing.log_level", "northbound.roles", "cluster.site_address", "cluster.snapshots.s3",
		"cluster.name", "cluster.join", "cluster.bootstrap_expect", "cluster.strict_init", "cluster.tls.insecure")
	moved := *settings
	moved.LocalSocket = "/run/other.sock"
	known = append(known, changedStartOnlyKeys(settings, &moved)...)
	for section, values := range startOnlySettings(settings) {
		for key := range values {
			known = append(known, section+"."+key)
			if _, err := config.Explain(section + "." + key); err != nil {
				t.Error(err)
			}
		}
	}
	for _, key := range config.KeyNames() {
		related := func(other string) bool {
			return strings.HasPrefix(key+".", other+".") || strings.HasPrefix(other, key+".")
		}
		if !slices.ContainsFunc(known, related) {
			t.Errorf("a change of %s would get no note", key)
		}
	}
}
