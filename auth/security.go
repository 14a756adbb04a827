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

	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/internal/expiry"
	"github.com/slim-cp/slim-cp/spire"
)

// errNoCertificate ends a handshake for which there is no valid certificate.
var errNoCertificate = errors.New("there is no valid certificate")

// Security is the TLS of a listener for as long as it is bound: its files may be
// missing at first, expire, and be replaced. Any goroutine may use it.
type Security struct {
	key      string
	settings config.ServerTLS
	mutual   bool     // the port is one between replicas
	peers    []string // the names that their certificates hold
	host     string   // by which they reach this one
	named    atomic.Pointer[func(leaf *x509.Certificate) error]
	agents   *spire.Agents
	current  atomic.Pointer[credentials] // nil: there are none that are valid
}

// credentials are what one reading of the files gave, or what a SPIRE agent said last.
type credentials struct {
	server, client *tls.Config
	leaf           *x509.Certificate
	chain          []*x509.Certificate // as it is shown, the leaf first
	// first is the one that expires first on the way to an authority.
	first *x509.Certificate
	// doubt says why the other side would not accept them, nil if it would.
	doubt  error
	damage damage
	// authority is the one of those for clients that expires last, nil if there are none.
	authority *x509.Certificate
	// trouble says why a SPIRE agent renews nothing, "" if it does.
	trouble string
}

// NewSecurity returns the security of a listener, nil for plaintext. It has no
// certificate before Refresh. The error is about what cannot be a certificate, or its
// key, at all; that a file is missing, a SPIRE agent silent or a certificate not valid
// now may pass.
func NewSecurity(key string, settings config.ServerTLS, agents *spire.Agents) (*Security, error) {
	return newSecurity(&Security{key: key, settings: settings, agents: agents})
}

// NewPeerSecurity is NewSecurity for the port between replicas, each of which is server
// and client.
func NewPeerSecurity(cluster *config.Cluster, agents *spire.Agents) (*Security, error) {
	host, _, _ := net.SplitHostPort(cluster.Advertise) // The file was checked.
	return newSecurity(&Security{key: "cluster.tls", settings: cluster.TLS, mutual: true, host: host, peers: cluster.PeerIdentity.Names, agents: agents})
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

// RequireName adds a check of the names in a certificate to those of Refresh.
func (s *Security) RequireName(check func(leaf *x509.Certificate) error) { s.named.Store(&check) }

// Refresh reads the files again, or takes what a SPIRE agent said last. The error says
// why there is no valid certificate. While the earlier one is better it stays in use, and
// unused says why the files are not; what an agent takes back is not used any more.
func (s *Security) Refresh(now time.Time) (unused, err error) {
	next, err := s.load()
	if err == nil {
		err = next.check(s.key, now)
	}
	if err == nil {
		if next.first, next.doubt = s.judge(next, now); next.flaws() == 0 {
			s.current.Store(next)
			return nil, nil
		}
	}
	if current := s.current.Load(); current != nil && !errors.Is(err, spire.ErrUnavailable) && current.check(s.key, now) == nil {
		earlier := *current
		earlier.first, earlier.doubt = s.judge(&earlier, now)
		if err != nil || earlier.flaws() < next.flaws() && s.settings.ClientCA.Type != config.SourceSPIRE {
			s.current.Store(&earlier)
			if err == nil {
				err = cmp.Or(next.doubt, next.damage.first)
			}
			return err, nil
		}
	}
	if err != nil {
		next = nil
	}
	s.current.Store(next) // A doubtful one is better than none: others may trust more than this replica.
	return nil, err
}

// Doubt says why the other side would not accept the certificate that is in use, or which block
// of its files was left out; nil if all is well.
func (s *Security) Doubt() error {
	if current := s.current.Load(); current != nil {
		return cmp.Or(current.doubt, current.damage.first)
	}
	return nil
}

// Expires returns when a certificate of the chain, or the last of the clients' authorities, is
// not valid any more; zero if there is none.
func (s *Security) Expires() time.Time {
	if first := s.FirstToExpire(); first != nil {
		return first.NotAfter
	}
	return time.Time{}
}

// FirstToExpire returns the certificate whose end Expires is, or nil.
func (s *Security) FirstToExpire() *x509.Certificate {
	current := s.current.Load()
	switch {
	case current == nil:
		return nil
	case current.authority != nil && current.authority.NotAfter.Before(current.first.NotAfter):
		return current.authority
	}
	return current.first
}

// ExpiresSoon reports whether somebody should see to the renewal of what Expires is of.
func (s *Security) ExpiresSoon(now time.Time) bool {
	own, authority := s.Expiring(now)
	return own != nil || authority != nil
}

// Expiring returns the certificate of the listener's chain that expires first, and the last of its
// clients' authorities. Each is nil unless somebody should see to its renewal.
func (s *Security) Expiring(now time.Time) (own, authority *x509.Certificate) {
	current := s.current.Load()
	if current == nil {
		return nil, nil
	}
	ifSoon := func(certificate *x509.Certificate, source config.SourceType) *x509.Certificate {
		soon := expiry.Soon
		if source == config.SourceSPIRE { // It renews after half of a life, however long that is.
			soon = expiry.InLastQuarter
		}
		if certificate == nil || !soon(certificate, now) {
			return nil
		}
		return certificate
	}
	// SPIRE replaces its authorities late in their lives, and the leaves by itself.
	first := current.first
	if s.settings.Source.Type == config.SourceSPIRE || s.settings.ClientCA.Type == config.SourceSPIRE {
		first = current.leaf
	}
	return ifSoon(first, s.settings.Source.Type), ifSoon(current.authority, s.settings.ClientCA.Type)
}

// Holds reports whether the certificate in use is good for a host name or an IP address.
func (s *Security) Holds(host string) bool {
	current := s.current.Load()
	return current != nil && current.leaf.VerifyHostname(host) == nil
}

// Server returns the settings of a server, which uses what Refresh read last in each
// handshake.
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

// Client returns the settings of the next connection to another replica, nil while
// there is no valid certificate.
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
	if s.mutual {
		c.server, c.client, err = c.damage.peerTLS(s.key, s.settings, s.peers, s.agents)
	} else if c.server, err = c.damage.serverTLS(s.key, s.settings, s.agents); err == nil {
		c.server.NextProtos = []string{"h2"} // a server that chooses its settings late says it itself
	}
	if err != nil {
		return nil, err
	}
	c.leaf = c.server.Certificates[0].Leaf
	c.chain = []*x509.Certificate{c.leaf}
	for _, der := range c.server.Certificates[0].Certificate[1:] {
		if parsed, err := x509.ParseCertificate(der); err == nil { // What is missing then is judged later.
			c.chain = append(c.chain, parsed)
		}
	}
	if s.settings.Source.Type == config.SourceSPIRE {
		if agent, err := s.agents.Agent(s.settings.Source.SPIRE.SocketPath); err == nil && agent.Problem() != "" {
			c.trouble = ": " + agent.Problem()
		}
	}
	if s.settings.ClientCA.Type != config.SourceNone {
		c.authority, err = s.lastAuthority()
	}
	return c, c.damage.tolerate(err)
}

// flaws ranks credentials: a block that was left out counts less than a refusal by the other side.
func (c *credentials) flaws() int {
	switch {
	case c.doubt != nil:
		return 2
	case c.damage.first != nil:
		return 1
	}
	return 0
}

// check says why the credentials are not valid at a time, nil if they are.
func (c *credentials) check(key string, now time.Time) error {
	switch {
	case now.Before(c.leaf.NotBefore):
		return fmt.Errorf("%s.source: the certificate is not valid before %s", key, c.leaf.NotBefore.Format(time.RFC3339))
	case now.After(c.leaf.NotAfter):
		return fmt.Errorf("%s.source: the certificate expired at %s%s", key, c.leaf.NotAfter.Format(time.RFC3339), c.trouble)
	case c.authority != nil && now.After(c.authority.NotAfter):
		return fmt.Errorf("%s.client_ca: the last CA expired at %s", key, c.authority.NotAfter.Format(time.RFC3339))
	}
	return nil
}

// lastAuthority returns the authority that expires last: there may be old ones beside
// those in use.
func (s *Security) lastAuthority() (last *x509.Certificate, err error) {
	all, _, err := clientAuthorities(s.key+".client_ca", s.settings.ClientCA, s.agents)
	if len(all) > 0 {
		last = slices.MaxFunc(all, byExpiry)
	}
	return last, err
}
