package site

import (
	"context"
	"crypto/x509"
	"errors"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/network/dial"
)

// TLSAddresses parses addresses into HOST:PORT form. It fails if there are none, or if one is invalid,
// plain-text or a Unix socket.
func TLSAddresses(texts []string) (addresses []string, err error) {
	for _, text := range texts {
		if address, scheme, err := dial.Parse(text); err == nil && scheme != dial.SchemePlain && !dial.IsUnix(address) {
			addresses = append(addresses, address)
		}
	}
	if len(texts) == 0 || len(addresses) < len(texts) {
		return nil, errors.New("give HOST:PORT of the southbound port, as the site reaches it by TLS")
	}
	return addresses, nil
}

// ReadAuthorities returns the certificates of a file in DER, and never a private key that is in the same file.
func ReadAuthorities(ctx context.Context, path string) ([][]byte, error) {
	if path == "" {
		return nil, nil
	}
	certificates, err := input.ReadCertificates(ctx, path)
	return xslices.Map(certificates, func(certificate *x509.Certificate) []byte { return certificate.Raw }), err
}
