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

	"github.com/slim-cp/slim-cp/auth"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/internal/expiry"
	"github.com/slim-cp/slim-cp/metrics"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// certificateInterval is how often the files of the certificates are read. SPIRE agents
	// say themselves when there is something new.
	certificateInterval = 10 * time.Second
	// expiryRepeat is how long after a warning about a certificate that expires soon it
	// is repeated.
	expiryRepeat = 24 * time.Hour
)

// certificates are those of all listeners. A listener without a valid one is closed
// until there is one.
type certificates struct {
	logger hclog.Logger

	mu   sync.Mutex
	list []*certificate
}

// certificate is what is known of one listener's.
type certificate struct {
	listener string
	security *auth.Security
	open     func(valid bool) error // opens or closes the listener
	clients  *clients

	settled  bool   // the listener is as it has to be
	closed   string // why there is no valid one
	unused   string // why the newest files are not used
	doubt    string // why the other side would not accept the one in use
	stranded string // which clients could not connect again
	// expiring says which certificates of its own chain and of its clients' CAs end soon.
	expiring []string
	warned   time.Time
}

// add has a listener watched, and returns where it notes its clients. Plaintext needs no
// certificate.
func (c *certificates) add(listener string, security *auth.Security, open func(valid bool) error) *clients {
	if security == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	each := &certificate{listener: listener, security: security, open: open, clients: &clients{}}
	c.list = append(c.list, each)
	return each.clients
}

// update reads the files, and opens or closes listeners. One goroutine at a time calls it.
func (c *certificates) update(now time.Time) {
	for _, each := range c.all() {
		unused, err := each.security.Refresh(now)
		stranded := each.clients.stranded(each.security, now)
		c.mu.Lock()
		was := *each
		each.closed, each.unused, each.doubt, each.stranded = text(err), text(unused), text(each.security.Doubt()), stranded
		each.expiring = expiring(each.security, now)
		c.mu.Unlock()
		switch {
		case err != nil && each.closed != was.closed:
			c.logger.Error("listener closed: install a valid certificate", "listener", each.listener, "error", err)
		case err == nil && was.closed != "":
			c.logger.Info("listener has a valid certificate again", "listener", each.listener)
		case unused != nil && each.unused != was.unused:
			c.logger.Warn("cannot use the certificate files: the previous certificate stays in use", "listener", each.listener, "error", unused)
		}
		if each.doubt != "" && each.doubt != was.doubt {
			c.logger.Warn("new connections may fail: correct the certificate files", "listener", each.listener, "error", each.doubt)
		}
		if each.stranded != "" && was.stranded == "" {
			c.logger.Warn("connected clients need new certificates before a replica restarts", "listener", each.listener, "reason", each.stranded)
		}
		if !each.settled || (err == nil) != (was.closed == "") {
			err := each.open(err == nil)
			if each.settled = err == nil; err != nil {
				c.logger.Error("cannot open or close a listener: check its endpoint", "listener", each.listener, "error", err)
			}
		}
		c.warn(each, now)
	}
}

// warn says that a certificate expires soon.
func (c *certificates) warn(each *certificate, now time.Time) {
	if now.Sub(each.warned) < expiryRepeat || !each.security.ExpiresSoon(now) {
		return
	}
	each.warned = now
	c.logger.Warn("certificate expires soon", "listener", each.listener, "expires", each.security.Expires().Format(time.RFC3339))
}

// expiring describes the certificates of a listener that somebody should renew.
func expiring(security *auth.Security, now time.Time) (texts []string) {
	own, authority := security.Expiring(now)
	if own != nil {
		texts = append(texts, "the certificate "+expiry.Text(own, now))
	}
	if authority != nil && !authority.Equal(own) {
		texts = append(texts, "the clients' CA "+expiry.Text(authority, now))
	}
	return texts
}

// notes say what is wrong with the certificates of listeners.
func (c *certificates) notes() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var notes []string
	users := map[string][]string{} // Listeners often share a certificate, which gets one note.
	for _, each := range c.list {
		for _, text := range each.expiring {
			users[text] = append(users[text], each.listener)
		}
		for _, note := range [][2]string{
			{" is closed: ", each.closed}, {" keeps its previous certificate: ", each.unused}, {": ", each.doubt}, {": ", each.stranded},
		} {
			if note[1] != "" {
				notes = append(notes, "listener "+each.listener+note[0]+note[1])
			}
		}
	}
	for _, text := range slices.Sorted(maps.Keys(users)) {
		notes = append(notes, text+": renew it, or these listeners close: "+strings.Join(users[text], ", "))
	}
	return notes
}

// firstToExpire describes the certificate that expires first, and is nil without TLS. A listener
// that has no valid certificate comes before all others.
func (c *certificates) firstToExpire() (first *slimcppb.CertificateExpiry) {
	for _, each := range c.all() {
		own := &slimcppb.CertificateExpiry{Listener: each.listener, NeedsRenewal: true}
		if certificate := each.security.FirstToExpire(); certificate != nil {
			own.Subject, own.NotAfterUnixSeconds = expiry.Name(certificate), certificate.NotAfter.Unix()
			own.NeedsRenewal = each.security.ExpiresSoon(time.Now())
		}
		if first == nil || own.GetNotAfterUnixSeconds() < first.GetNotAfterUnixSeconds() {
			first = own
		}
	}
	return first
}

func (c *certificates) collector() prometheus.Collector {
	gauges := &metrics.Gauges{}
	expiry := gauges.Add("tls", "certificate_expiry_timestamp_seconds",
		"When the certificate of a listener, or the last CA of its clients, expires; 0 without a valid one.", "listener")
	gauges.Find = func(show metrics.Show) {
		for _, each := range c.all() {
			show(expiry, float64(max(0, each.security.Expires().Unix())), each.listener)
		}
	}
	return gauges
}

func (c *certificates) all() []*certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.list
}

// loggedHandshakes says why a client's TLS handshake failed, which gRPC keeps to itself, and
// notes the clients that have a certificate.
type loggedHandshakes struct {
	credentials.TransportCredentials
	logger  hclog.Logger
	clients *clients
}

// ServerHandshake implements credentials.TransportCredentials.
func (l loggedHandshakes) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secured, info, err := l.TransportCredentials.ServerHandshake(conn)
	// The checks of load balancers connect and hang up.
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, net.ErrClosed) {
		l.logger.Warn("TLS handshake failed", "address", peer.HostOf(conn.RemoteAddr().String()), "reason", peer.Shorten(err.Error()))
	}
	if state, ok := info.(credentials.TLSInfo); ok && len(state.State.PeerCertificates) > 0 {
		secured = l.clients.track(secured, state.State.PeerCertificates)
	}
	return secured, info, err
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
