package auth

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"

	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/internal/input"
	"github.com/slim-cp/slim-cp/spire"
)

// ServerTLS makes the transport security of a listener, nil for plaintext. With
// authorities for clients it asks each one for a certificate. Key is where the
// file describes the settings; errors name it and what is wrong. Agents may be nil
// without a source of type spire. A PEM block that cannot be read is left out.
func ServerTLS(key string, settings config.ServerTLS, agents *spire.Agents) (*tls.Config, error) {
	return new(damage).serverTLS(key, settings, agents)
}

// damage remembers the first PEM block that was left out of files whose rest can be used.
type damage struct{ first error }

// tolerate returns an error unless it only names such a block.
func (d *damage) tolerate(err error) error {
	if !input.Skipped(err) {
		return err
	}
	d.first = cmp.Or(d.first, err)
	return nil
}

func (d *damage) serverTLS(key string, settings config.ServerTLS, agents *spire.Agents) (*tls.Config, error) {
	if settings.Insecure {
		return nil, nil
	}
	certificate, err := certificate(key+".source", settings.Source, agents)
	if d.tolerate(err) != nil {
		return nil, err
	}
	server := &tls.Config{MinVersion: minVersion(settings), Certificates: []tls.Certificate{certificate}}
	if settings.ClientCA.Type == config.SourceNone {
		return server, nil
	}
	all, trusted, err := clientAuthorities(key+".client_ca", settings.ClientCA, agents)
	server.ClientAuth, server.ClientCAs = tls.RequireAndVerifyClientCert, input.Pool(all)
	if trusted != nil {
		// The pool would let the authority of one trust domain speak for another.
		server.VerifyConnection = trusted.Verify(nil)
	}
	return server, d.tolerate(err)
}

// PeerTLS makes both sides of the mutual TLS between replicas, nil for plaintext.
// Each replica has one certificate; the same authorities vouch for it whichever side
// dialled. With authorities from files it is good for the name at which the others reach
// it, which the caller sets for each connection. SPIRE vouches for every process of a
// trust domain, and its certificates need not hold that name: a SPIFFE id that a replica
// may have by the names, where {name} is any name, takes its place.
func PeerTLS(key string, settings config.ServerTLS, names []string, agents *spire.Agents) (server, client *tls.Config, err error) {
	return new(damage).peerTLS(key, settings, names, agents)
}

func (d *damage) peerTLS(key string, settings config.ServerTLS, names []string, agents *spire.Agents) (server, client *tls.Config, err error) {
	if server, err = d.serverTLS(key, settings, agents); err != nil || server == nil {
		return nil, nil, err
	}
	if server.ClientCAs == nil {
		return nil, nil, fmt.Errorf("%s.client_ca: missing: replicas prove themselves to each other", key)
	}
	client = &tls.Config{MinVersion: minVersion(settings), Certificates: server.Certificates, RootCAs: server.ClientCAs}
	if settings.ClientCA.Type == config.SourceSPIRE {
		_, trusted, err := clientAuthorities(key+".client_ca", settings.ClientCA, agents)
		if err != nil {
			return nil, nil, err
		}
		server.VerifyConnection = trusted.Verify(replicaIDs(names))
		client.InsecureSkipVerify, client.VerifyConnection = true, server.VerifyConnection // which checks the chain, too
	}
	return server, client, nil
}

// ClientTLS makes the transport security of a client, from files or PEM text. Without
// authorities it trusts those of the system. A PEM block that cannot be read is left out.
func ClientTLS(key string, ca config.CASource, source config.CertificateSource) (client *tls.Config, err error) {
	client = &tls.Config{MinVersion: tls.VersionTLS12}
	if ca.Type != config.SourceNone {
		all, err := readAuthorities(key+".ca_source", ca)
		if err != nil && !input.Skipped(err) {
			return nil, err
		}
		client.RootCAs = input.Pool(all)
	}
	if source.Type != config.SourceNone {
		// Read for each connection, so that a renewed certificate is used.
		client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, err := certificate(key+".source", source, nil)
			return &pair, new(damage).tolerate(err)
		}
	}
	return client, nil
}

// replicaIDs accepts what one of the names may stand for. Which replica it is shows
// behind the handshake.
func replicaIDs(names []string) func(id string) bool {
	patterns := make([]string, len(names))
	for i, name := range names {
		patterns[i] = strings.ReplaceAll(regexp.QuoteMeta(name), regexp.QuoteMeta("{name}"), "[^/]+")
	}
	return regexp.MustCompile("^(?:" + strings.Join(patterns, "|") + ")$").MatchString
}

func minVersion(settings config.ServerTLS) uint16 { return max(settings.Version, tls.VersionTLS12) }

func certificate(key string, source config.CertificateSource, agents *spire.Agents) (pair tls.Certificate, err error) {
	switch source.Type {
	case config.SourceFile:
		pair, err = input.ReadKeyPair(context.Background(), source.CertFile, source.KeyFile)
	case config.SourcePEM:
		pair, err = input.KeyPair([]byte(source.CertPEM), []byte(source.KeyPEM.Reveal()))
	case config.SourceSPIRE:
		var agent *spire.Agent
		if agent, err = agents.Agent(source.SPIRE.SocketPath); err == nil {
			pair, err = agent.Certificate(source.SPIRE.TargetSPIFFEID)
		}
	default:
		return pair, fmt.Errorf("%s.type %q: accepted: %s, %s, %s", key, source.Type, config.SourceFile, config.SourcePEM, config.SourceSPIRE)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", key, err)
	}
	return pair, err
}

// clientAuthorities returns the authorities of a client_ca and, if they are SPIRE's, what verifies by them.
func clientAuthorities(key string, source config.CASource, agents *spire.Agents) (all []*x509.Certificate, trusted *spire.Authorities, err error) {
	if source.Type != config.SourceSPIRE {
		all, err = readAuthorities(key, source)
		return all, nil, err
	}
	agent, err := agents.Agent(source.SPIRE.SocketPath)
	if err == nil {
		trusted, err = agent.Authorities(source.SPIRE.TrustDomains)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", key, err)
	}
	return trusted.Certificates(), trusted, nil
}

func readAuthorities(key string, source config.CASource) (all []*x509.Certificate, err error) {
	switch source.Type {
	case config.SourceFile:
		all, err = input.ReadCertificates(context.Background(), source.File)
	case config.SourcePEM:
		all, err = input.Certificates([]byte(source.PEM))
	default:
		return nil, fmt.Errorf("%s.type %q: accepted: %s, %s, %s", key, source.Type, config.SourceFile, config.SourcePEM, config.SourceSPIRE)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", key, err)
	}
	return all, err
}
