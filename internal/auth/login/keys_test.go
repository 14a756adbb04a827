package login

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/hung"
)

func TestPreviousKeysStayInUseWhileTheirFileHangs(t *testing.T) {
	t.Parallel()
	key, file := newKey(t), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, publicPEM(t, key), 0o600); err != nil {
		t.Fatal(err)
	}
	l := newLogin(t, config.Auth{Type: config.AuthJWT, JWT: config.JWT{
		Key: config.JWTKey{Algorithm: "ES256", File: file}, Audience: []string{"slim-cp"},
	}})
	hung.Pipe(t, file)
	const callers = 50
	ctx, answers := with(t.Context(), "192.0.2.1", token(t, key, jose.ES256, "", nil)), make(chan error, callers)
	for range callers {
		go func() {
			_, err := l.Caller(ctx)
			answers <- err
		}()
	}
	deadline := time.After(20 * time.Second)
	for range callers {
		select {
		case err := <-answers:
			if err != nil {
				t.Error(err)
			}
		case <-deadline:
			t.Fatal("the callers wait for the file")
		}
	}
}
