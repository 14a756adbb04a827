package preflight

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// SharedAuthorities warns of each northbound listener that shares a CA with a southbound listener, so
// that a site's certificate would have the role admin. A file that cannot be read gives no warning.
func SharedAuthorities(ctx context.Context, file string, settings *config.Config) (warnings []input.Problem) {
	read := func(path, text string) []*x509.Certificate {
		certificates, _ := input.ParseCertificates([]byte(text))
		if path != "" {
			certificates, _ = input.ReadCertificates(ctx, path)
		}
		return certificates
	}
	for _, north := range settings.Northbound {
		if len(north.Roles) > 0 || north.Auth.Type != config.AuthNone {
			continue
		}
		trusted := read(north.TLS.ClientCA.File, north.TLS.ClientCA.PEM)
		for _, south := range settings.Southbound {
			used := append(read(south.TLS.ClientCA.File, south.TLS.ClientCA.PEM), read(south.TLS.Source.CertFile, south.TLS.Source.CertPEM)...)
			if slices.ContainsFunc(used, func(c *x509.Certificate) bool {
				return slices.ContainsFunc(trusted, func(authority *x509.Certificate) bool {
					return c.Equal(authority) || c.CheckSignatureFrom(authority) == nil
				})
			}) {
				warnings = append(warnings, input.Problem{File: file, Key: north.Key + ".tls.client_ca", Warning: true, Text: fmt.Sprintf(
					"%s uses this CA too, so a site's certificate from it has the role admin: give operators a CA of their own, or set %s.roles", south.Key, north.Key)})
				break
			}
		}
	}
	return warnings
}
