package server

import (
	"fmt"
	"strings"
	"testing"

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
