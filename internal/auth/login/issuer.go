package login

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// defaultMaxKeyAge is the age at which an issuer's keys are fetched again.
	defaultMaxKeyAge = time.Hour
	// minFetchInterval is the minimum time between two fetches from an issuer. It is needed because any
	// caller can trigger a fetch by naming an unknown key.
	minFetchInterval = 5 * time.Second
	// fetchTimeout limits one fetch of an issuer's keys.
	fetchTimeout = 5 * time.Second
	// failingIssuerWait is how long a call waits for fresh keys if the issuer's previous fetch failed;
	// it then uses the stale keys. It is also the minimum age at which keys count as stale.
	failingIssuerWait = time.Second
	// maxResponseBytes limits the size of an issuer's HTTP response.
	maxResponseBytes = 1 << 20
)

var errIssuer = errors.New("wrong answer of the issuer")

// issuer fetches and caches the verification keys that a token issuer publishes. While the issuer does
// not answer, its last keys stay in use.
type issuer struct {
	url           string
	maxAge        time.Duration
	logger        hclog.Logger
	caFile        string // the CAs that verify the issuer's certificate; "" for the system's CAs
	fetchInterval time.Duration

	current atomic.Pointer[publishedKeys]
	// failedAt is when a fetch last failed or took too long. It is nil if a fetch has succeeded since.
	failedAt atomic.Pointer[time.Time]
	// fetchPermit is a semaphore that allows one fetch at a time. It guards the fields below.
	fetchPermit  chan struct{}
	attemptedAt  time.Time
	fetchErr     error
	hasDiscovery bool // true once the issuer has served a discovery document
}

// publishedKeys is an issuer's key set, with the time when it was fetched.
type publishedKeys struct {
	keySet
	fetchedAt time.Time
}

func newIssuer(key, address string, maxAge time.Duration, logger hclog.Logger) *issuer {
	return &issuer{
		url: address, maxAge: maxAge, logger: logger.With("listener", key, "issuer", address), fetchInterval: minFetchInterval, fetchPermit: make(chan struct{}, 1),
	}
}

// transportFor returns a transport that trusts the CAs in caFile, or the system's CAs if caFile is
// empty. The transport is usable despite an error for which input.IsSkippedBlock is true.
func transportFor(caFile string) (*http.Transport, error) {
	transport := &http.Transport{Proxy: dial.RequestProxy, ForceAttemptHTTP2: true, DisableKeepAlives: true}
	if caFile == "" {
		return transport, nil
	}
	authorities, err := input.ReadCertificates(context.Background(), caFile)
	transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: input.Pool(authorities)}
	return transport, err
}

// cachedKeys returns the issuer's keys, and fetches them first if there are none or a refresh is due.
func (i *issuer) cachedKeys(ctx context.Context) ([]jose.JSONWebKey, error) {
	if now := i.current.Load(); now == nil || len(now.keys) == 0 {
		return i.freshKeys(ctx)
	}
	if err := i.refreshIfDue(ctx); err != nil {
		return nil, i.retryLaterError(err)
	}
	return i.current.Load().keys, nil
}

// freshKeys returns keys that were fetched after the call began. It waits for fetchInterval since the
// previous fetch, and concurrent calls share one fetch.
func (i *issuer) freshKeys(ctx context.Context) ([]jose.JSONWebKey, error) {
	arrived := time.Now()
	select {
	case i.fetchPermit <- struct{}{}:
		defer func() { <-i.fetchPermit }()
	case <-ctx.Done():
		return nil, i.retryLaterError(ctx.Err())
	}
	if !i.attemptedAt.After(arrived) {
		if !sleep.For(ctx, i.fetchInterval-time.Since(i.attemptedAt)) {
			return nil, i.retryLaterError(ctx.Err())
		}
		i.fetch(ctx)
	}
	if i.fetchErr != nil {
		return nil, i.retryLaterError(i.fetchErr)
	}
	return i.current.Load().keys, nil
}

func (i *issuer) retryLaterError(cause error) error {
	return fmt.Errorf("%w: no keys of issuer %s: %w", ErrLater, i.url, cause)
}

// refreshDue reports whether the keys are stale and no fetch has failed within the last fetch interval.
func (i *issuer) refreshDue() bool {
	failed := i.failedAt.Load()
	return time.Since(i.current.Load().fetchedAt) > max(i.maxAge, min(i.fetchInterval, failingIssuerWait)) &&
		(failed == nil || time.Since(*failed) > i.fetchInterval)
}

// refreshIfDue fetches the keys again if they are stale. It waits for the fetch, since a key may have
// been withdrawn. It returns an error only if the context ends.
func (i *issuer) refreshIfDue(ctx context.Context) error {
	if !i.refreshDue() {
		return nil
	}
	var giveUp <-chan time.Time
	if i.failedAt.Load() != nil {
		giveUp = time.After(failingIssuerWait)
	}
	permit, fetched := i.fetchPermit, make(chan struct{})
	for {
		select {
		case permit <- struct{}{}:
			permit = nil
			go func() {
				defer func() { <-i.fetchPermit; close(fetched) }()
				if i.refreshDue() {
					i.fetch(ctx)
				}
			}()
		case <-fetched:
			return nil
		case <-giveUp:
			i.failedAt.Store(new(time.Now()))
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// fetch downloads the issuer's keys and records the result. The caller must have fetchPermit.
func (i *issuer) fetch(ctx context.Context) {
	i.attemptedAt = time.Now()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	found, err := i.downloadKeys(ctx)
	before := i.fetchErr
	i.fetchErr = err
	if err != nil {
		i.failedAt.Store(new(time.Now()))
		if before == nil {
			i.logger.Warn("cannot fetch the keys of an issuer: callers with new tokens have to wait", "error", err)
		}
		return
	}
	logSkipped(i.logger, cmp.Or(i.current.Swap(&publishedKeys{found, time.Now()}), &publishedKeys{}).keySet, found)
	i.failedAt.Store(nil)
	if before != nil {
		i.logger.Info("issuer answers again")
	}
}

func (i *issuer) downloadKeys(ctx context.Context) (keySet, error) {
	address, undiscovered, err := i.discoverKeysURL(ctx)
	if err != nil {
		return keySet{}, err
	}
	content, err := i.get(ctx, address)
	if err != nil {
		return keySet{}, errors.Join(undiscovered, err)
	}
	found, err := parseJWKS(content)
	if err != nil {
		return keySet{}, errors.Join(undiscovered, fmt.Errorf("%w: %s: %w", errIssuer, address, err))
	}
	return found, nil
}

// discoverKeysURL returns the URL of the issuer's keys from its discovery document. If the issuer has
// never served that document, it returns the well-known path of the keys, and in undiscovered the error
// of the request for that document.
func (i *issuer) discoverKeysURL(ctx context.Context) (keys string, undiscovered, err error) {
	wellKnown := strings.TrimSuffix(i.url, "/") + "/.well-known/"
	var discovery struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	content, err := i.get(ctx, wellKnown+"openid-configuration")
	if err == nil && (json.Unmarshal(content, &discovery) != nil || discovery.Keys == "") {
		err = fmt.Errorf("%w: its discovery document has no jwks_uri", errIssuer)
	}
	if errors.Is(err, errIssuer) && !i.hasDiscovery {
		return wellKnown + "jwks.json", err, nil
	}
	if err != nil {
		return "", nil, err
	}
	address, err := url.Parse(discovery.Keys)
	if cmp.Or(discovery.Issuer, i.url) != i.url || err != nil || !config.SafeForKeys(address) {
		return "", nil, fmt.Errorf("%w: it calls itself %.200q, with keys at %.200q", errIssuer, discovery.Issuer, discovery.Keys)
	}
	i.hasDiscovery = true
	return discovery.Keys, nil, nil
}

func (i *issuer) get(ctx context.Context, address string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return nil, err
	}
	transport, err := transportFor(i.caFile) // Reread the CA file, which may have been renewed.
	if err != nil && !input.IsSkippedBlock(err) {
		return nil, fmt.Errorf("ca_file: %w", err)
	}
	client := http.Client{Transport: transport, CheckRedirect: func(to *http.Request, via []*http.Request) error {
		if !config.SafeForKeys(to.URL) || len(via) > 3 {
			return fmt.Errorf("%w: it redirects to %s", errIssuer, to.URL.Redacted())
		}
		return nil
	}}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%w: %s: %s", errIssuer, address, response.Status)
	}
	content, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes+1))
	if len(content) > maxResponseBytes {
		return nil, fmt.Errorf("%w: %s has over %d bytes", errIssuer, address, maxResponseBytes)
	}
	return content, err
}
