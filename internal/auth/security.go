package auth

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/slim-cp/slim-cp/internal/auth/spire"
	"github.com/slim-cp/slim-cp/internal/config"
)

// errNoCertificate ends a handshake for which there is no valid certificate.
var errNoCertificate = errors.New("there is no valid certificate")

// Security manages the TLS settings of a listener while it is bound. Its certificate files may be
// missing at first, expire, and be replaced. It is safe for concurrent use.
type Security struct {
	configKey       string
	settings        config.ServerTLS
	betweenReplicas bool     // true for the port between replicas, which uses mutual TLS
	peerNames       []string // the names expected in the certificates of other replicas
	advertisedHost  string   // the host at which other replicas reach this replica
	checkName       atomic.Pointer[func(leaf *x509.Certificate) error]
	agents          *spire.Agents
	current         atomic.Pointer[credentials] // nil if there are no valid credentials
}

// credentials are the certificates and TLS settings from one read of the files, or from a SPIRE agent's
// latest update.
type credentials struct {
	server, client *tls.Config
	leaf           *x509.Certificate
	chain          []*x509.Certificate // as presented in a handshake, leaf first
	// firstExpiring is the certificate that expires first on the path from the leaf to a CA.
	firstExpiring *x509.Certificate
	// rejection is the reason why the other side would reject the credentials, or nil if it would accept them.
	rejection error
	skipped   skippedPEM
	// lastExpiringCA is the client CA that expires last, or nil if there are no client CAs.
	lastExpiringCA *x509.Certificate
	// agentProblem is the reason why the SPIRE agent does not renew the certificate, or "" if there is
	// no problem.
	agentProblem string
}

// NewSecurity returns the Security of a listener, or nil for plaintext. It has no certificate until
// Refresh is called. It fails on permanent errors, such as a certificate or key that cannot be parsed.
// A missing file, an unavailable SPIRE agent or a certificate outside its validity period may be
// temporary, and is no error.
func NewSecurity(key string, settings config.ServerTLS, agents *spire.Agents) (*Security, error) {
	return newSecurity(&Security{configKey: key, settings: settings, agents: agents})
}

// NewPeerSecurity returns the Security of the port between replicas, where each replica is both server
// and client. Otherwise it is like NewSecurity.
func NewPeerSecurity(cluster *config.Cluster, agents *spire.Agents) (*Security, error) {
	host, _, _ := net.SplitHostPort(cluster.Advertise) // The configuration was already validated.
	return newSecurity(&Security{configKey: "cluster.tls", settings: cluster.TLS, betweenReplicas: true, advertisedHost: host, peerNames: cluster.PeerIdentity.Names, agents: agents})
}

func newSecurity(s *Security) (*Security, error) {
	if s.settings.Insecure {
		return nil, nil //nolint:nilnil // plaintext
	}
	if _, err := s.load(); err != nil && !errors.As(err, new(*fs.PathError)) && !errors.Is(err, spire.ErrUnavailable) {
		return nil, err
	}
	return s, nil
}

// RequireName makes Refresh also check the names in the leaf certificate with the given function.
func (s *Security) RequireName(check func(leaf *x509.Certificate) error) { s.checkName.Store(&check) }

// Refresh rereads the files, or takes the SPIRE agent's latest update. err is the reason why there is
// no valid certificate. If the previous credentials are better than the new ones, they stay in use, and
// unused is the reason why the new ones were rejected. Credentials that a SPIRE agent has withdrawn are
// not kept.
func (s *Security) Refresh(now time.Time) (unused, err error) {
	next, err := s.load()
	if err == nil {
		err = next.checkValidAt(s.configKey, now)
	}
	if err == nil {
		if next.firstExpiring, next.rejection = s.validateChain(next, now); next.flawRank() == 0 {
			s.current.Store(next)
			return nil, nil
		}
	}
	if current := s.current.Load(); current != nil && !errors.Is(err, spire.ErrUnavailable) && current.checkValidAt(s.configKey, now) == nil {
		earlier := *current
		earlier.firstExpiring, earlier.rejection = s.validateChain(&earlier, now)
		if err != nil || earlier.flawRank() < next.flawRank() && s.settings.ClientCA.Type != config.SourceSPIRE {
			s.current.Store(&earlier)
			if err == nil {
				err = cmp.Or(next.rejection, next.skipped.firstErr)
			}
			return err, nil
		}
	}
	if err != nil {
		next = nil
	}
	s.current.Store(next) // Use even flawed credentials, rather than none: the other side may trust more CAs than this replica.
	return nil, err
}

// CertificateWarning returns why the other side would reject the current certificate, or
// which PEM block of its files was skipped. It returns nil if there is no warning.
func (s *Security) CertificateWarning() error {
	if current := s.current.Load(); current != nil {
		return cmp.Or(current.rejection, current.skipped.firstErr)
	}
	return nil
}

// Expires returns when the listener's TLS stops working: the earliest expiry in its certificate chain,
// or the expiry of the last client CA if that is sooner. It returns the zero time if there is no valid
// certificate.
func (s *Security) Expires() time.Time {
	if first := s.FirstToExpire(); first != nil {
		return first.NotAfter
	}
	return time.Time{}
}

// FirstToExpire returns the certificate that expires at the time returned by Expires, or nil.
func (s *Security) FirstToExpire() *x509.Certificate {
	current := s.current.Load()
	switch {
	case current == nil:
		return nil
	case current.lastExpiringCA != nil && current.lastExpiringCA.NotAfter.Before(current.firstExpiring.NotAfter):
		return current.lastExpiringCA
	}
	return current.firstExpiring
}

// ExpiresSoon reports whether the certificate chain or the client CAs are due for renewal.
func (s *Security) ExpiresSoon(now time.Time) bool {
	own, authority := s.Expiring(now)
	return own != nil || authority != nil
}

// Expiring returns the certificate of the listener's chain that expires first, and the client CA that
// expires last. Each is nil unless it is due for renewal.
func (s *Security) Expiring(now time.Time) (own, authority *x509.Certificate) {
	current := s.current.Load()
	if current == nil {
		return nil, nil
	}
	ifSoon := func(certificate *x509.Certificate, source config.SourceType) *x509.Certificate {
		soon := ExpiresSoon
		if source == config.SourceSPIRE { // SPIRE renews at half of the lifetime, however long that is.
			soon = InLastQuarter
		}
		if certificate == nil || !soon(certificate, now) {
			return nil
		}
		return certificate
	}
	// With SPIRE, the intermediate CAs of the listener's chain are not checked, only its leaf: SPIRE
	// renews leaves automatically, and replaces its CAs late in their lifetime.
	first := current.firstExpiring
	if s.settings.Source.Type == config.SourceSPIRE || s.settings.ClientCA.Type == config.SourceSPIRE {
		first = current.leaf
	}
	return ifSoon(first, s.settings.Source.Type), ifSoon(current.lastExpiringCA, s.settings.ClientCA.Type)
}

// IsValidFor reports whether the current certificate is valid for a host name or an IP address.
func (s *Security) IsValidFor(host string) bool {
	current := s.current.Load()
	return current != nil && current.leaf.VerifyHostname(host) == nil
}

// Server returns a server TLS configuration. Each handshake uses the credentials of the latest Refresh.
func (s *Security) Server() *tls.Config {
	return &tls.Config{
		MinVersion: minVersion(s.settings),
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			current := s.current.Load()
			if current == nil {
				return nil, errNoCertificate
			}
			return current.server, nil
		},
	}
}

// Client returns the TLS configuration for the next connection to another replica, or nil while there
// is no valid certificate.
func (s *Security) Client() *tls.Config {
	current := s.current.Load()
	if current == nil {
		return nil
	}
	return current.client
}

func (s *Security) load() (*credentials, error) {
	c := &credentials{}
	var err error
	if s.betweenReplicas {
		c.server, c.client, err = c.skipped.peerTLS(s.configKey, s.settings, s.peerNames, s.agents)
	} else if c.server, err = c.skipped.serverTLS(s.configKey, s.settings, s.agents); err == nil {
		c.server.NextProtos = []string{"h2"} // a configuration from GetConfigForClient must set ALPN itself
	}
	if err != nil {
		return nil, err
	}
	c.leaf = c.server.Certificates[0].Leaf
	c.chain = []*x509.Certificate{c.leaf}
	for _, der := range c.server.Certificates[0].Certificate[1:] {
		if parsed, err := x509.ParseCertificate(der); err == nil { // If this leaves a gap in the chain, validateChain reports it.
			c.chain = append(c.chain, parsed)
		}
	}
	if s.settings.Source.Type == config.SourceSPIRE {
		if agent, err := s.agents.Agent(s.settings.Source.SPIRE.SocketPath); err == nil && agent.Problem() != "" {
			c.agentProblem = ": " + agent.Problem()
		}
	}
	if s.settings.ClientCA.Type != config.SourceNone {
		c.lastExpiringCA, err = s.lastExpiringCA()
	}
	return c, c.skipped.tolerate(err)
}

// flawRank ranks credentials, and lower is better: 0 without flaws, 1 if a PEM block was skipped, 2 if
// the other side would reject them.
func (c *credentials) flawRank() int {
	switch {
	case c.rejection != nil:
		return 2
	case c.skipped.firstErr != nil:
		return 1
	}
	return 0
}

// checkValidAt returns an error if the leaf is not valid at the given time, or if all client CAs have expired.
func (c *credentials) checkValidAt(key string, now time.Time) error {
	switch {
	case now.Before(c.leaf.NotBefore):
		return fmt.Errorf("%s.source: the certificate is not valid before %s", key, c.leaf.NotBefore.Format(time.RFC3339))
	case now.After(c.leaf.NotAfter):
		return fmt.Errorf("%s.source: the certificate expired at %s%s", key, c.leaf.NotAfter.Format(time.RFC3339), c.agentProblem)
	case c.lastExpiringCA != nil && now.After(c.lastExpiringCA.NotAfter):
		return fmt.Errorf("%s.client_ca: the last CA expired at %s", key, c.lastExpiringCA.NotAfter.Format(time.RFC3339))
	}
	return nil
}

// lastExpiringCA returns the client CA that expires last, since the bundle may contain old CAs beside
// those in use.
func (s *Security) lastExpiringCA() (last *x509.Certificate, err error) {
	all, _, err := clientAuthorities(s.configKey+".client_ca", s.settings.ClientCA, s.agents)
	if len(all) > 0 {
		last = slices.MaxFunc(all, byExpiry)
	}
	return last, err
}
