package credential

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// issuer replaces its refresh token at each use, and ends one that is idle.
type issuer struct {
	idle  time.Duration
	lives string // They are the fields of an answer that name lifetimes.
	away  atomic.Bool

	serial int
	usedAt time.Time
}

func (s *issuer) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	switch {
	case s.away.Load():
		w.WriteHeader(http.StatusBadGateway)
	case r.Method == http.MethodGet:
		fmt.Fprint(w, `{"token_endpoint": "https://issuer.test/token"}`)
	case r.FormValue("refresh_token") != strconv.Itoa(s.serial), time.Since(s.usedAt) > s.idle:
		w.WriteHeader(http.StatusBadRequest)
	default:
		s.serial, s.usedAt = s.serial+1, time.Now()
		fmt.Fprintf(w, `{%s "access_token": "a", "refresh_token": "%d"}`, s.lives, s.serial)
	}
	return w.Result(), nil
}

func (s *issuer) client(log io.Writer) (*TokenCache, Login) {
	issued := NewTokenCache(hclog.New(&hclog.LoggerOptions{Output: log}))
	issued.httpClient, s.usedAt = &http.Client{Transport: s}, time.Now()
	return issued, Login{Type: "oidc", IssuerURL: "https://issuer.test", ClientID: "site", RefreshToken: "0"}
}

func keepFreshFor(t *testing.T, length time.Duration, issued *TokenCache, login Login) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), length)
	defer cancel()
	issued.KeepRefreshTokenAlive(ctx, func(context.Context) (Login, error) { return login, nil })
}

func TestRefreshTokenDoesNotLapse(t *testing.T) {
	for lives, idle := range map[string]time.Duration{
		`"expires_in": 30,`:                             40 * time.Second,
		`"expires_in": 3600, "refresh_expires_in": 40,`: 40 * time.Second,
		`"expires_in": 86400, "refresh_expires_in": 0,`: 10 * time.Minute,
		``: 2 * time.Minute,
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			s := &issuer{idle: idle, lives: lives}
			issued, login := s.client(&log)
			s.away.Store(true)
			time.AfterFunc(10*time.Second, func() { s.away.Store(false) })
			keepFreshFor(t, time.Hour, issued, login)
			login.ClientSecret = "renewed" // That needs a new access token, by the newest refresh token.
			if _, err := login.AuthorizationHeader(t.Context(), issued); err != nil || s.serial > 200 {
				t.Errorf("%s: %v after %d tokens", lives, err, s.serial)
			}
			if strings.Count(log.String(), "cannot refresh") != 1 || strings.Count(log.String(), "cannot save") != 1 {
				t.Errorf("%s: the log is\n%s", lives, &log)
			}
		})
	}
}

func TestTokensOutlastARestartAndAnOutageOfTheIssuer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &issuer{idle: time.Hour, lives: `"expires_in": 3600,`}
		issued, login := s.client(io.Discard)
		login.RefreshTokenFile = filepath.Join(t.TempDir(), "refresh")
		if err := os.WriteFile(login.RefreshTokenFile, []byte("0\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		keepFreshFor(t, 12*time.Minute, issued, login)
		restarted, _ := s.client(io.Discard)
		keepFreshFor(t, 2*time.Minute, restarted, login)
		s.away.Store(true)
		if header, err := login.AuthorizationHeader(t.Context(), restarted); header != "Bearer a" {
			t.Errorf("%q, %v", header, err)
		}
		keepFreshFor(t, time.Hour, restarted, login)
		if _, err := login.AuthorizationHeader(t.Context(), restarted); err == nil {
			t.Error("an expired token is used")
		}
	})
}

func TestRefreshTokenThatCannotBeSavedIsReportedAndSavedLater(t *testing.T) {
	for operators, want := range map[string]string{"0": "1", "renewed": "renewed"} {
		synctest.Test(t, func(t *testing.T) {
			s := &issuer{idle: time.Hour, lives: `"expires_in": 3600,`}
			issued, login := s.client(io.Discard)
			path := filepath.Join(t.TempDir(), "refresh")
			login.RefreshTokenFile = path
			if err := errors.Join(os.WriteFile(path, []byte("0"), 0o600), os.Mkdir(path+".tmp", 0o700)); err != nil {
				t.Fatal(err)
			}
			if _, err := login.AuthorizationHeader(t.Context(), issued); err != nil {
				t.Fatal(err)
			}
			if got := issued.RetrySave(t.Context()); got != path+": is a directory" {
				t.Errorf("the failure is %q", got)
			}
			if err := errors.Join(os.WriteFile(path, []byte(operators), 0o600), os.Remove(path+".tmp")); err != nil {
				t.Fatal(err)
			}
			failure := issued.RetrySave(t.Context())
			if saved, _ := os.ReadFile(path); failure != "" || string(saved) != want {
				t.Errorf("the failure is %q, and the file has %q instead of %q", failure, saved, want)
			}
		})
	}
}
