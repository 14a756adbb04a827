package snapshots

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// Such a file may be another cluster's backup.
func TestAnUnreadableFileIsNeitherDeletedNorCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		path := filepath.Join(dir, snapshotPrefix+"19990101T000000Z"+fileNameSuffix(1, 1))
		if err := os.WriteFile(path, []byte("an unknown format"), 0o600); err != nil {
			t.Fatal(err)
		}
		files := newBusyCluster("c").run(t, dir, 5*time.Hour)
		if _, err := os.Stat(path); err != nil || files != 4 {
			t.Errorf("%d files, want 4: %v", files, err)
		}
	})
}
