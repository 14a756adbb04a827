package dial

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/slim-cp/slim-cp/internal/input"
)

// TLSSettings is the tls block of the client file. Certificates can be named in
// upstream's older form (ca_file, cert_file, key_file) or in its newer one
// (ca_source, source).
type TLSSettings struct {
	Insecure            bool          `yaml:"insecure"`
	InsecureSkipVerify  bool          `yaml:"insecure_skip_verify"`
	CAFile              string        `yaml:"ca_file"`
	CertFile            string        `yaml:"cert_file"`
	KeyFile             string        `yaml:"key_file"`
	CASource            CASource      `yaml:"ca_source"`
	Source              KeyPairSource `yaml:"source"`
	IncludeSystemCAPool *bool         `yaml:"include_system_ca_certs_pool"`
}

// CASource says where the CAs are.
type CASource struct {
	Type string `yaml:"type"`
	Path string `yaml:"path"`
	Data string `yaml:"data"`
}

// KeyPairSource says where the client certificate and its key are.
type KeyPairSource struct {
	Type string `yaml:"type"`
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
}

// Config reads the certificates. Errors name the setting and the file, and so do the warnings
// that it adds about blocks which it has left out.
func (s TLSSettings) Config(ctx context.Context, warnings *[]string) (*tls.Config, error) {
	config := &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: s.InsecureSkipVerify, //nolint:gosec // The operator has asked for it by name.
	}
	var err error
	if config.RootCAs, err = s.roots(ctx, warnings); err != nil {
		return nil, err
	}
	certificate, err := s.certificate(ctx, warnings)
	if err != nil {
		return nil, err
	}
	if certificate != nil {
		config.Certificates = []tls.Certificate{*certificate}
	}
	return config, nil
}

// roots returns nil for the system's certificate authorities alone.
func (s TLSSettings) roots(ctx context.Context, warnings *[]string) (*x509.CertPool, error) {
	source, where := s.CASource, "tls.ca_source"
	if s.CAFile != "" {
		source, where = CASource{Type: "file", Path: s.CAFile}, "tls.ca_file"
	}
	var authorities []*x509.Certificate
	var err error
	switch source.Type {
	case "", "none":
		return nil, nil
	case "file":
		authorities, err = input.ReadCertificates(ctx, source.Path)
	case "pem":
		authorities, err = input.Certificates([]byte(source.Data))
	default:
		return nil, fmt.Errorf("tls.ca_source.type %q: accepted are none, file and pem", source.Type)
	}
	if err := unlessSkipped(where, err, warnings); err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if s.IncludeSystemCAPool == nil || *s.IncludeSystemCAPool {
		// A machine without a pool of its own still has the given authorities.
		if system, err := x509.SystemCertPool(); err == nil {
			pool = system
		}
	}
	for _, authority := range authorities {
		pool.AddCert(authority)
	}
	return pool, nil
}

// certificate returns nil if there is no client certificate.
func (s TLSSettings) certificate(ctx context.Context, warnings *[]string) (*tls.Certificate, error) {
	source := s.Source
	if s.CertFile != "" || s.KeyFile != "" {
		source = KeyPairSource{Type: "file", Cert: s.CertFile, Key: s.KeyFile}
	}
	var (
		pair tls.Certificate
		err  error
	)
	switch source.Type {
	case "", "none":
		return nil, nil
	case "file":
		pair, err = input.ReadKeyPair(ctx, source.Cert, source.Key)
	case "pem":
		pair, err = input.KeyPair([]byte(source.Cert), []byte(source.Key))
	default:
		return nil, fmt.Errorf("tls.source.type %q: accepted are none, file and pem", source.Type)
	}
	return &pair, unlessSkipped("tls client certificate", err, warnings)
}

// unlessSkipped names the setting in an error. One that only names a block which was left out
// becomes a warning.
func unlessSkipped(setting string, err error, warnings *[]string) error {
	switch {
	case input.Skipped(err):
		*warnings = append(slices.Clip(*warnings), setting+": "+err.Error())
	case err != nil:
		return fmt.Errorf("%s: %w", setting, err)
	}
	return nil
}
