package credential

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/oauth2"

	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/internal/dial"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// reuseFor spares the issuer a request for each attempt to connect. It is short, so that a token
	// which the listener refuses is soon replaced.
	reuseFor = time.Minute
	// maxIdle is how long a refresh token rests at most. Most issuers do not say when it would lapse.
	maxIdle = 5 * time.Minute
	// failurePause is the wait after a request that has failed.
	failurePause = 3 * time.Second
	fetchTimeout = 10 * time.Second
	// fetchGrace lets a request outlive its caller: the answer may hold the only valid refresh token.
	fetchGrace = 2 * time.Second
)

// Issued keeps the tokens of an OIDC issuer.
type Issued struct {
	logger hclog.Logger
	web    *http.Client
	// unsaved says why the file lacks the newest refresh token. It is read while a request holds mu.
	unsaved atomic.Value

	// mu guards the following fields. It is held during a request, since a refresh token may be valid only once.
	mu       sync.Mutex
	settings OIDC
	given    string // It is the refresh token in the settings or their file.
	refresh  string // It is the newest refresh token.
	last     *oauth2.Token
	failure  error // It is that of the last request.
	askedAt  time.Time
	warned   bool // The log has said that a refresh token is not saved.
}

// NewIssued returns one that has no token yet.
func NewIssued(logger hclog.Logger) *Issued { return &Issued{logger: logger, web: dial.HTTPClient()} }

// KeepFresh uses the refresh token of a login, if it has one, until the context ends. A stream needs
// no token for as long as it lasts, but issuers end a refresh token that is idle.
func (i *Issued) KeepFresh(ctx context.Context, current func(context.Context) (Login, error)) {
	var loggedAt time.Time
	for pause := time.Duration(0); sleep.For(ctx, pause); {
		login, err := current(ctx)
		if err == nil {
			if login.Type != "oidc" || login.RefreshToken+login.RefreshTokenFile == "" {
				return
			}
			pause, err = i.renew(ctx, login.OIDC)
		}
		if err == nil || ctx.Err() != nil {
			continue
		}
		pause = failurePause
		if time.Since(loggedAt) >= time.Minute {
			loggedAt = time.Now()
			i.logger.Warn("cannot refresh the token of controller.auth, which the next connection needs", "error", err)
		}
	}
}

// renew returns when it is due again.
func (i *Issued) renew(ctx context.Context, o OIDC) (time.Duration, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if err := i.update(ctx, o, time.Second); err != nil {
		return 0, err
	}
	// A node also refreshes after two thirds of the access token's life.
	pause := reuseFor
	if !i.last.Expiry.IsZero() {
		pause = min(time.Until(i.last.Expiry)/3*2, maxIdle)
	}
	// Keycloak names the life of the refresh token, with 0 for an endless one.
	if life, err := time.ParseDuration(fmt.Sprint(i.last.Extra("refresh_expires_in"), "s")); err == nil && life > 0 {
		pause = min(pause, life/2)
	}
	return max(pause, time.Second), nil
}

// token returns an access token. While the issuer is away, the last one serves until it expires.
func (i *Issued) token(ctx context.Context, o OIDC) (string, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if err := i.update(ctx, o, reuseFor); err != nil && !i.last.Valid() {
		return "", err
	}
	return i.last.AccessToken, nil
}

// update asks the issuer, unless its last answer is younger than maxAge. The caller holds mu.
func (i *Issued) update(ctx context.Context, o OIDC, maxAge time.Duration) (err error) {
	given := o.RefreshToken
	if o.RefreshTokenFile != "" {
		if given, err = readToken(ctx, o.RefreshTokenFile); err != nil {
			return err
		}
	}
	switch age := time.Since(i.askedAt); {
	case given != i.given:
		i.given, i.refresh, i.last = given, given, nil
		i.unsaved.Store("")
	case o != i.settings:
		i.last = nil
	case i.failure != nil && age < failurePause:
		return i.failure
	case i.failure == nil && i.last.Valid() && age < maxAge:
		return nil
	}
	request, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(fetchGrace, cancel) })()
	fetched, err := o.fetch(request, i.web, i.refresh)
	i.settings, i.askedAt = o, time.Now()
	if err != nil {
		i.failure = fmt.Errorf("issuer %s: %.500s", o.IssuerURL, err.Error()) // It may quote a long answer.
		return i.failure
	}
	i.last, i.refresh, i.failure = fetched, fetched.RefreshToken, nil
	if given != "" && given != i.refresh {
		i.save(o.RefreshTokenFile)
	}
	return nil
}

// Flush tries again to save a refresh token, unless a request is under way. It returns why that still
// fails, or "".
func (i *Issued) Flush(ctx context.Context) string {
	if failure, _ := i.unsaved.Load().(string); failure != "" && i.mu.TryLock() {
		path := i.settings.RefreshTokenFile
		if given, err := readToken(ctx, path); err == nil && given != i.given { // An operator's new token stays.
			i.unsaved.Store("")
		} else {
			i.save(path)
		}
		i.mu.Unlock()
	}
	failure, _ := i.unsaved.Load().(string)
	return failure
}

// save keeps a new refresh token for the next start. The caller holds mu.
func (i *Issued) save(path string) {
	err := errors.New("refresh_token_file is not set")
	if path != "" {
		err = durable.WriteFile(path, []byte(i.refresh))
		i.unsaved.Store(note.WriteFailure(path, err))
	}
	if err == nil {
		i.given = i.refresh
	} else if !i.warned {
		i.logger.Warn("cannot save the new refresh token, so the issuer may refuse the sidecar after a restart", "error", err)
	}
	i.warned = err != nil
}
