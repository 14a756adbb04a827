package credential

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/hung"
)

func TestRefreshTokenWhoseWriteHangsIsReported(t *testing.T) {
	t.Parallel()
	issued, login := (&issuer{idle: time.Hour, lives: `"expires_in": 3600,`}).client(io.Discard)
	path := filepath.Join(t.TempDir(), "refresh")
	login.RefreshTokenFile = path
	if err := os.WriteFile(path, []byte("0"), 0o600); err != nil {
		t.Fatal(err)
	}
	hung.Pipe(t, path+".tmp")
	answered := make(chan error, 1)
	go func() {
		_, err := login.AuthorizationHeader(t.Context(), issued)
		answered <- err
	}()
	select {
	case err := <-answered:
		if failure := issued.RetrySave(t.Context()); err != nil || failure != path+": the file system does not answer" {
			t.Errorf("the error is %v, and the failure %q", err, failure)
		}
	case <-time.After(20 * time.Second):
		t.Error("the login waits for the file")
	}
}
