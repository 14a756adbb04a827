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

	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/internal/sleep"
	"github.com/slim-cp/slim-cp/southbound/note"
)

const (
	// tokenReuseTime is how long an access token is reused, to spare the issuer a request for each
	// connection attempt. It is short, so that a token which the listener refuses is soon replaced.
	tokenReuseTime = time.Minute
	// maxRefreshInterval is the longest that a refresh token stays unused. Most issuers do not report
	// when an idle one expires.
	maxRefreshInterval = 5 * time.Minute
	// failureBackoff is the wait after a failed request to the issuer.
	failureBackoff = 3 * time.Second
	fetchTimeout   = 10 * time.Second
	// fetchGrace is how long a token request may outlive its caller's context, since the response may
	// contain the only valid refresh token.
	fetchGrace = 2 * time.Second
)

// TokenCache fetches and caches the tokens of an OIDC issuer.
type TokenCache struct {
	logger     hclog.Logger
	httpClient *http.Client
	// saveFailure is a string with the reason why the newest refresh token is not in its file. It is
	// atomic, since it is read while a request holds mu.
	saveFailure atomic.Value

	// mu guards the following fields. It is held during a request, since a refresh token may be valid only once.
	mu                     sync.Mutex
	settings               OIDC
	configuredRefreshToken string // the refresh token in the settings or in refresh_token_file
	refreshToken           string // the newest refresh token, which the issuer may have rotated
	lastToken              *oauth2.Token
	fetchErr               error // the error of the last request to the issuer
	fetchedAt              time.Time
	warnedUnsaved          bool // a warning about an unsaved refresh token has been logged
}

// NewTokenCache returns an empty TokenCache.
func NewTokenCache(logger hclog.Logger) *TokenCache {
	return &TokenCache{logger: logger, httpClient: dial.HTTPClient()}
}

// KeepRefreshTokenAlive periodically uses the login's refresh token, if it has one, until the context ends. An open
// stream needs no new token, but issuers expire a refresh token that is idle.
func (i *TokenCache) KeepRefreshTokenAlive(ctx context.Context, current func(context.Context) (Login, error)) {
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
		pause = failureBackoff
		if time.Since(loggedAt) >= time.Minute {
			loggedAt = time.Now()
			i.logger.Warn("cannot refresh the token of controller.auth, which the next connection needs", "error", err)
		}
	}
}

// renew refreshes the token, and returns the time until the next refresh is due.
func (i *TokenCache) renew(ctx context.Context, o OIDC) (time.Duration, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if err := i.fetchIfStale(ctx, o, time.Second); err != nil {
		return 0, err
	}
	// Refresh after two thirds of the access token's lifetime, as a SLIM node does.
	pause := tokenReuseTime
	if !i.lastToken.Expiry.IsZero() {
		pause = min(time.Until(i.lastToken.Expiry)/3*2, maxRefreshInterval)
	}
	// Keycloak reports the refresh token's lifetime, with 0 for unlimited.
	if life, err := time.ParseDuration(fmt.Sprint(i.lastToken.Extra("refresh_expires_in"), "s")); err == nil && life > 0 {
		pause = min(pause, life/2)
	}
	return max(pause, time.Second), nil
}

// token returns an access token. While the issuer is unreachable, it returns the last token until that expires.
func (i *TokenCache) token(ctx context.Context, o OIDC) (string, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if err := i.fetchIfStale(ctx, o, tokenReuseTime); err != nil && !i.lastToken.Valid() {
		return "", err
	}
	return i.lastToken.AccessToken, nil
}

// fetchIfStale fetches a new token from the issuer, unless the cached one is valid and younger than maxAge,
// or a request has failed within failureBackoff. The caller holds mu.
func (i *TokenCache) fetchIfStale(ctx context.Context, o OIDC, maxAge time.Duration) (err error) {
	given := o.RefreshToken
	if o.RefreshTokenFile != "" {
		if given, err = readToken(ctx, o.RefreshTokenFile); err != nil {
			return err
		}
	}
	switch age := time.Since(i.fetchedAt); {
	case given != i.configuredRefreshToken:
		i.configuredRefreshToken, i.refreshToken, i.lastToken = given, given, nil
		i.saveFailure.Store("")
	case o != i.settings:
		i.lastToken = nil
	case i.fetchErr != nil && age < failureBackoff:
		return i.fetchErr
	case i.fetchErr == nil && i.lastToken.Valid() && age < maxAge:
		return nil
	}
	request, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(fetchGrace, cancel) })()
	fetched, err := o.fetch(request, i.httpClient, i.refreshToken)
	i.settings, i.fetchedAt = o, time.Now()
	if err != nil {
		i.fetchErr = fmt.Errorf("issuer %s: %.500s", o.IssuerURL, err.Error()) // The error may quote a long response.
		return i.fetchErr
	}
	i.lastToken, i.refreshToken, i.fetchErr = fetched, fetched.RefreshToken, nil
	if given != "" && given != i.refreshToken {
		i.saveRefreshToken(o.RefreshTokenFile)
	}
	return nil
}

// RetrySave retries saving the refresh token, unless a request is under way. It returns the reason if the
// token is still unsaved, or "".
func (i *TokenCache) RetrySave(ctx context.Context) string {
	if failure, _ := i.saveFailure.Load().(string); failure != "" && i.mu.TryLock() {
		path := i.settings.RefreshTokenFile
		if given, err := readToken(ctx, path); err == nil && given != i.configuredRefreshToken { // Do not overwrite a new token from the operator.
			i.saveFailure.Store("")
		} else {
			i.saveRefreshToken(path)
		}
		i.mu.Unlock()
	}
	failure, _ := i.saveFailure.Load().(string)
	return failure
}

// saveRefreshToken writes the new refresh token to path, for use after a restart. The caller holds mu.
func (i *TokenCache) saveRefreshToken(path string) {
	err := errors.New("refresh_token_file is not set")
	if path != "" {
		token := []byte(i.refreshToken)
		err = filecall.Run(path, filecall.Timeout, func() error { return durable.WriteFile(path, token) })
		i.saveFailure.Store(note.WriteFailure(path, err))
	}
	if err == nil {
		i.configuredRefreshToken = i.refreshToken
	} else if !i.warnedUnsaved {
		i.logger.Warn("cannot save the new refresh token, so the issuer may refuse the sidecar after a restart", "error", err)
	}
	i.warnedUnsaved = err != nil
}
