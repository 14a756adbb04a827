package expiry

import (
	"crypto/x509"
	"fmt"
	"time"
)

// notice leaves time to renew a certificate by hand.
const notice = 30 * 24 * time.Hour

// Soon reports whether a certificate is in its last 30 days, and in the last quarter of its life.
// One that lasts 90 days is so for 22.5 days: a program that renews it after two thirds of its life
// causes no warning.
func Soon(certificate *x509.Certificate, now time.Time) bool {
	return certificate.NotAfter.Sub(now) <= notice && InLastQuarter(certificate, now)
}

// InLastQuarter reports whether less than a quarter of a certificate's life is left.
func InLastQuarter(certificate *x509.Certificate, now time.Time) bool {
	return certificate.NotAfter.Sub(now) < certificate.NotAfter.Sub(certificate.NotBefore)/4
}

// Name returns the subject of a certificate, or its first URI if it has one.
func Name(certificate *x509.Certificate) string {
	if len(certificate.URIs) > 0 { // The subjects of SPIRE's certificates are all alike.
		return certificate.URIs[0].String()
	}
	return certificate.Subject.String()
}

// Text names a certificate and says when it ends, as in `"CN=admin" expires on 2027-01-01 at 10:00 UTC`.
func Text(certificate *x509.Certificate, now time.Time) string {
	name, verb := Name(certificate), "expires"
	if now.After(certificate.NotAfter) {
		verb = "expired"
	}
	return fmt.Sprintf("%.100q %s on %s", name, verb, certificate.NotAfter.UTC().Format("2006-01-02 at 15:04 MST"))
}
