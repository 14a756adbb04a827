package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

func TestANewKeyOfTheStorageIsNotedUntilAReloadTakesIt(t *testing.T) {
	first := fmt.Sprintf(`admin: {enabled: false}
northbound: {endpoint: "127.0.0.1:%d", tls: {insecure: true}}
southbound: {endpoint: "127.0.0.1:%d", tls: {insecure: true}}
cluster: {name: cp-1, data_dir: %q, endpoint: "127.0.0.1:%d", insecure: true,
  snapshots: {s3: {url: "s3://backups", endpoint: "http://127.0.0.1:%d", access_key_id: id, secret_access_key: first-key}}}
`, process.FreePort(t), process.FreePort(t), t.TempDir(), process.FreePort(t), process.FreePort(t))
	second := strings.Replace(first, "first-key", "second-key", 1)
	r := startReloadable(t, first)
	r.write(second)
	r.checkRestart(time.Now())
	if notes := r.certAndFileFindings(); len(notes) != 1 || !strings.Contains(notes[0].Cause, "cluster.snapshots.s3 has changed") {
		t.Errorf("before the reload the notes are %q", notes)
	}
	r.reload(second)
	if notes := r.certAndFileFindings(); len(notes) > 0 || r.backups.uploader.Settings().SecretAccessKey != "second-key" {
		t.Errorf("after the reload the notes are %q, or the first key is in use", notes)
	}
}
