package auth

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"regexp"
	"strings"

	"github.com/slim-cp/slim-cp/internal/auth/spire"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// skippedPEM records the first unreadable PEM block that was skipped in otherwise usable files.
type skippedPEM struct{ firstErr error }

// tolerate returns err, unless err only reports a skipped PEM block. Then it records err and returns nil.
func (d *skippedPEM) tolerate(err error) error {
	if !input.IsSkippedBlock(err) {
		return err
	}
	d.firstErr = cmp.Or(d.firstErr, err)
	return nil
}

// serverTLS returns the TLS configuration of a listener, or nil for plaintext. If client CAs are
// configured, it requires a certificate from each client. key is the path of the settings in the
// configuration file, and errors name it. agents may be nil if no source has the type spire. Unreadable
// PEM blocks are skipped.
func (d *skippedPEM) serverTLS(key string, settings config.ServerTLS, agents *spire.Agents) (*tls.Config, error) {
	if settings.Insecure {
		return nil, nil
	}
	certificate, err := loadCertificate(key+".source", settings.Source, agents)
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
		// Verify each client against the CAs of its own SPIFFE trust domain. ClientCAs alone would let
		// the CA of one trust domain issue certificates for another domain.
		server.VerifyConnection = trusted.Verify(nil)
	}
	return server, d.tolerate(err)
}

// peerTLS returns the server and client configurations for mutual TLS between replicas, or nil for
// plaintext. Each replica has one certificate, and the same CAs verify it whichever side dialled.
//
// With CAs from files, the certificate must be valid for the host at which other replicas reach it,
// which the caller sets for each connection. SPIRE issues certificates to every process of a trust
// domain, and they need not contain that host. So with SPIRE the SPIFFE id must instead match one of
// names, where {name} matches any replica name.
func (d *skippedPEM) peerTLS(key string, settings config.ServerTLS, names []string, agents *spire.Agents) (server, client *tls.Config, err error) {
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
		server.VerifyConnection = trusted.Verify(replicaIDMatcher(names))
		client.InsecureSkipVerify, client.VerifyConnection = true, server.VerifyConnection //nolint:gosec // VerifyConnection also checks the chain.
	}
	return server, client, nil
}

// ClientTLS returns the TLS configuration of a client, from files or PEM text. Without CAs it trusts
// the system's CAs. Unreadable PEM blocks are skipped.
func ClientTLS(key string, ca config.CASource, source config.CertificateSource) (client *tls.Config, err error) {
	client = &tls.Config{MinVersion: tls.VersionTLS12}
	if ca.Type != config.SourceNone {
		all, err := readAuthorities(key+".ca_source", ca)
		if err != nil && !input.IsSkippedBlock(err) {
			return nil, err
		}
		client.RootCAs = input.Pool(all)
	}
	if source.Type != config.SourceNone {
		// The certificate is read for each connection, so that a renewed certificate is used.
		client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, err := loadCertificate(key+".source", source, nil)
			return &pair, new(skippedPEM).tolerate(err)
		}
	}
	return client, nil
}

// replicaIDMatcher returns a function that reports whether a SPIFFE id matches one of the name
// patterns. Which replica has connected is checked only after the TLS handshake.
func replicaIDMatcher(names []string) func(id string) bool {
	patterns := make([]string, len(names))
	for i, name := range names {
		patterns[i] = strings.ReplaceAll(regexp.QuoteMeta(name), regexp.QuoteMeta("{name}"), "[^/]+")
	}
	return regexp.MustCompile("^(?:" + strings.Join(patterns, "|") + ")$").MatchString
}

func minVersion(settings config.ServerTLS) uint16 { return max(settings.Version, tls.VersionTLS12) }

func loadCertificate(key string, source config.CertificateSource, agents *spire.Agents) (pair tls.Certificate, err error) {
	switch source.Type {
	case config.SourceFile:
		pair, err = input.ReadKeyPair(context.Background(), source.CertFile, source.KeyFile)
	case config.SourcePEM:
		pair, err = input.ParseKeyPair([]byte(source.CertPEM), []byte(source.KeyPEM.Reveal()))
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

// clientAuthorities returns the CA certificates of a client_ca setting. If they come from SPIRE, it
// also returns the verifier that uses them.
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
		all, err = input.ParseCertificates([]byte(source.PEM))
	default:
		return nil, fmt.Errorf("%s.type %q: accepted: %s, %s, %s", key, source.Type, config.SourceFile, config.SourcePEM, config.SourceSPIRE)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", key, err)
	}
	return all, err
}
