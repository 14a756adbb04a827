package server

import (
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/credentials"

	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/telemetry/metrics"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// certificateInterval is how often the certificate files are read again. SPIRE agents push their
	// updates instead.
	certificateInterval = 10 * time.Second
	// expiryWarningInterval is how often the warning about a certificate that expires soon is repeated.
	expiryWarningInterval = 24 * time.Hour
)

// certWatcher reloads the certificates of all listeners. It keeps a listener closed while it has no
// valid certificate.
type certWatcher struct {
	logger hclog.Logger

	mu        sync.Mutex
	listeners []*listenerCert
}

// listenerCert is the state of one listener's certificate.
type listenerCert struct {
	listenerKey string
	security    *auth.Security
	setOpen     func(valid bool) error // opens or closes the listener
	clients     *clientCertTracker

	setOpenSucceeded bool   // true if the last call of setOpen succeeded
	closedReason     string // why the listener is closed: why it has no valid certificate
	reloadProblem    string // why the newest certificate files are not used
	certWarning      string // why a peer would not accept the certificate in use
	reconnectWarning string // which connected clients would be refused if they reconnected
	// expiryWarnings describe the certificates that expire soon, in the listener's own chain and among
	// its clients' CAs.
	expiryWarnings []string
	expiryWarnedAt time.Time
}

// add starts watching a listener's certificate, and returns the tracker for its clients. For a
// plaintext listener it does nothing and returns nil.
func (c *certWatcher) add(listener string, security *auth.Security, open func(valid bool) error) *clientCertTracker {
	if security == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	each := &listenerCert{listenerKey: listener, security: security, setOpen: open, clients: &clientCertTracker{}}
	c.listeners = append(c.listeners, each)
	return each.clients
}

// reloadAll reloads the certificates, logs new problems, and opens or closes listeners. It must not be
// called concurrently.
func (c *certWatcher) reloadAll(now time.Time) {
	for _, each := range c.all() {
		unused, err := each.security.Refresh(now)
		stranded := each.clients.reconnectWarning(each.security, now)
		c.mu.Lock()
		was := *each
		each.closedReason, each.reloadProblem, each.certWarning, each.reconnectWarning = errorText(err), errorText(unused), errorText(each.security.CertificateWarning()), stranded
		each.expiryWarnings = describeExpiring(each.security, now)
		c.mu.Unlock()
		switch {
		case err != nil && each.closedReason != was.closedReason:
			c.logger.Error("listener closed: install a valid certificate", "listener", each.listenerKey, "error", err)
		case err == nil && was.closedReason != "":
			c.logger.Info("listener has a valid certificate again", "listener", each.listenerKey)
		case unused != nil && each.reloadProblem != was.reloadProblem:
			c.logger.Warn("cannot use the certificate files: the previous certificate stays in use", "listener", each.listenerKey, "error", unused)
		}
		if each.certWarning != "" && each.certWarning != was.certWarning {
			c.logger.Warn("new connections may fail: correct the certificate files", "listener", each.listenerKey, "error", each.certWarning)
		}
		if each.reconnectWarning != "" && was.reconnectWarning == "" {
			c.logger.Warn("connected clients need new certificates before a replica restarts", "listener", each.listenerKey, "reason", each.reconnectWarning)
		}
		if !each.setOpenSucceeded || (err == nil) != (was.closedReason == "") {
			err := each.setOpen(err == nil)
			if each.setOpenSucceeded = err == nil; err != nil {
				c.logger.Error("cannot open or close a listener: check its endpoint", "listener", each.listenerKey, "error", err)
			}
		}
		c.warnIfExpiring(each, now)
	}
}

// warnIfExpiring logs a warning if a listener's certificate expires soon, at most once per expiryWarningInterval.
func (c *certWatcher) warnIfExpiring(each *listenerCert, now time.Time) {
	if now.Sub(each.expiryWarnedAt) < expiryWarningInterval || !each.security.ExpiresSoon(now) {
		return
	}
	each.expiryWarnedAt = now
	c.logger.Warn("certificate expires soon", "listener", each.listenerKey, "expires", each.security.Expires().Format(time.RFC3339))
}

// describeExpiring describes the certificates of a listener that expire soon and should be renewed.
func describeExpiring(security *auth.Security, now time.Time) (texts []string) {
	own, authority := security.Expiring(now)
	if own != nil {
		texts = append(texts, "the certificate "+auth.DescribeExpiry(own, now))
	}
	if authority != nil && !authority.Equal(own) {
		texts = append(texts, "the clients' CA "+auth.DescribeExpiry(authority, now))
	}
	return texts
}

// statusNotes returns the problems with the listeners' certificates, for the status.
func (c *certWatcher) statusNotes() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var notes []string
	users := map[string][]string{} // the listeners by warning: they often share a certificate, which gets one note
	for _, each := range c.listeners {
		for _, text := range each.expiryWarnings {
			users[text] = append(users[text], each.listenerKey)
		}
		for _, note := range [][2]string{
			{" is closed: ", each.closedReason}, {" keeps its previous certificate: ", each.reloadProblem}, {": ", each.certWarning}, {": ", each.reconnectWarning},
		} {
			if note[1] != "" {
				notes = append(notes, "listener "+each.listenerKey+note[0]+note[1])
			}
		}
	}
	for _, text := range slices.Sorted(maps.Keys(users)) {
		notes = append(notes, text+": renew it, or these listeners close: "+strings.Join(users[text], ", "))
	}
	return notes
}

// firstToExpire describes the certificate that expires first, or returns nil without TLS. A listener
// without a valid certificate comes before all others.
func (c *certWatcher) firstToExpire() (first *slimcppb.CertificateExpiry) {
	for _, each := range c.all() {
		own := &slimcppb.CertificateExpiry{Listener: each.listenerKey, NeedsRenewal: true}
		if certificate := each.security.FirstToExpire(); certificate != nil {
			own.Subject, own.NotAfterUnixSeconds = auth.CertificateName(certificate), certificate.NotAfter.Unix()
			own.NeedsRenewal = each.security.ExpiresSoon(time.Now())
		}
		if first == nil || own.GetNotAfterUnixSeconds() < first.GetNotAfterUnixSeconds() {
			first = own
		}
	}
	return first
}

func (c *certWatcher) expiryCollector() prometheus.Collector {
	gauges := &metrics.Gauges{}
	expiry := gauges.Add("tls", "certificate_expiry_timestamp_seconds",
		"When the certificate of a listener, or the last CA of its clients, expires; 0 without a valid one.", "listener")
	gauges.Find = func(show metrics.Show) {
		for _, each := range c.all() {
			show(expiry, float64(max(0, each.security.Expires().Unix())), each.listenerKey)
		}
	}
	return gauges
}

func (c *certWatcher) all() []*listenerCert {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.listeners
}

// loggingCredentials wraps TLS credentials to log why a client's handshake failed, which gRPC does not
// report. It also tracks the clients that present a certificate.
type loggingCredentials struct {
	credentials.TransportCredentials
	logger  hclog.Logger
	clients *clientCertTracker
}

// ServerHandshake implements credentials.TransportCredentials.
func (l loggingCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secured, info, err := l.TransportCredentials.ServerHandshake(conn)
	// Do not log a client that just hangs up, as the health checks of load balancers do.
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, net.ErrClosed) {
		l.logger.Warn("TLS handshake failed", "address", peer.HostOf(conn.RemoteAddr().String()), "reason", peer.Shorten(err.Error()))
	}
	if state, ok := info.(credentials.TLSInfo); ok && len(state.State.PeerCertificates) > 0 {
		secured = l.clients.track(secured, state.State.PeerCertificates)
	}
	return secured, info, err
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
