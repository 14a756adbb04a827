package backup

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/server/backup/snapshottest"
)

// Such a file may be another cluster's backup.
func TestAnUnreadableFileIsNeitherDeletedNorCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		path := filepath.Join(dir, "slim-cp-19990101T000000Z-000001-000000000001.snapshot")
		if err := os.WriteFile(path, []byte("an unknown format"), 0o600); err != nil {
			t.Fatal(err)
		}
		files := run(t, snapshottest.NewBusyReplica("c"), dir, 5*time.Hour)
		if _, err := os.Stat(path); err != nil || files != 4 {
			t.Errorf("%d files, want 4: %v", files, err)
		}
	})
}
