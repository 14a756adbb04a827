package dial

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/slim-cp/slim-cp/internal/files/input"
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

// CASource specifies where the CA certificates come from.
type CASource struct {
	Type string `yaml:"type"`
	Path string `yaml:"path"`
	Data string `yaml:"data"`
}

// KeyPairSource specifies where the client certificate and its key come from.
type KeyPairSource struct {
	Type string `yaml:"type"`
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
}

// Config reads the certificates and returns the TLS configuration. It adds a warning for each source in
// which a PEM block was skipped. Errors and warnings name the setting and the file.
func (s TLSSettings) Config(ctx context.Context, warnings *[]string) (*tls.Config, error) {
	config := &tls.Config{
		MinVersion:         tls.VersionTLS12,
		InsecureSkipVerify: s.InsecureSkipVerify, //nolint:gosec // The operator has asked for it by name.
	}
	var err error
	if config.RootCAs, err = s.rootCAs(ctx, warnings); err != nil {
		return nil, err
	}
	certificate, err := s.clientCertificate(ctx, warnings)
	if err != nil {
		return nil, err
	}
	if certificate != nil {
		config.Certificates = []tls.Certificate{*certificate}
	}
	return config, nil
}

// rootCAs returns the pool of trusted CAs, or nil to trust only the system's CAs.
func (s TLSSettings) rootCAs(ctx context.Context, warnings *[]string) (*x509.CertPool, error) {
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
		authorities, err = input.ParseCertificates([]byte(source.Data))
	default:
		return nil, fmt.Errorf("tls.ca_source.type %q: accepted are none, file and pem", source.Type)
	}
	if err := errorOrWarning(where, err, warnings); err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if s.IncludeSystemCAPool == nil || *s.IncludeSystemCAPool {
		// If the system has no CA pool, the configured CAs are still used.
		if system, err := x509.SystemCertPool(); err == nil {
			pool = system
		}
	}
	for _, authority := range authorities {
		pool.AddCert(authority)
	}
	return pool, nil
}

// clientCertificate loads the client certificate. It returns nil if none is configured.
func (s TLSSettings) clientCertificate(ctx context.Context, warnings *[]string) (*tls.Certificate, error) {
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
		pair, err = input.ParseKeyPair([]byte(source.Cert), []byte(source.Key))
	default:
		return nil, fmt.Errorf("tls.source.type %q: accepted are none, file and pem", source.Type)
	}
	return &pair, errorOrWarning("tls client certificate", err, warnings)
}

// errorOrWarning prefixes an error with the setting's name. An error that only reports a skipped PEM
// block is appended to warnings instead.
func errorOrWarning(setting string, err error, warnings *[]string) error {
	switch {
	case input.IsSkippedBlock(err):
		*warnings = append(slices.Clip(*warnings), setting+": "+err.Error())
	case err != nil:
		return fmt.Errorf("%s: %w", setting, err)
	}
	return nil
}
