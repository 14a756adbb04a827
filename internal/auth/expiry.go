package auth

import (
	"crypto/x509"
	"fmt"
	"time"
)

// warningPeriod is the longest time before a certificate's expiry at which warnings begin. It leaves
// time for a manual renewal.
const warningPeriod = 30 * 24 * time.Hour

// ExpiresSoon reports whether a certificate is both in its last 30 days and in the last quarter of its
// lifetime. For a 90-day certificate that is the last 22.5 days, so a program that renews it after two
// thirds of its lifetime causes no warning.
func ExpiresSoon(certificate *x509.Certificate, now time.Time) bool {
	return certificate.NotAfter.Sub(now) <= warningPeriod && InLastQuarter(certificate, now)
}

// InLastQuarter reports whether less than a quarter of a certificate's life is left.
func InLastQuarter(certificate *x509.Certificate, now time.Time) bool {
	return certificate.NotAfter.Sub(now) < certificate.NotAfter.Sub(certificate.NotBefore)/4
}

// CertificateName returns the first URI of a certificate, or its subject if it has no URI.
func CertificateName(certificate *x509.Certificate) string {
	if len(certificate.URIs) > 0 { // The subjects of SPIRE's certificates are all alike.
		return certificate.URIs[0].String()
	}
	return certificate.Subject.String()
}

// DescribeExpiry returns a certificate's name and expiry, as in `"CN=admin" expires on 2027-01-01 at 10:00 UTC`.
func DescribeExpiry(certificate *x509.Certificate, now time.Time) string {
	name, verb := CertificateName(certificate), "expires"
	if now.After(certificate.NotAfter) {
		verb = "expired"
	}
	return fmt.Sprintf("%.100q %s on %s", name, verb, certificate.NotAfter.UTC().Format("2006-01-02 at 15:04 MST"))
}
