package client

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/slim-cp/slim-cp/internal/auth"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ClusterStatusWithExpiry fetches the status of the cluster. It also returns warnings about the expiry
// of certificates that only the client can check: its own certificate, and the CA by which it trusts
// the replica.
func ClusterStatusWithExpiry(ctx context.Context, api API) (answer *slimcppb.ClusterStatusResponse, warnings []string, err error) {
	var replica peer.Peer
	answer, err = api.ClusterStatus(ctx, &slimcppb.ClusterStatusRequest{}, grpc.Peer(&replica))
	now := time.Now()
	if own := api.server.firstExpiringCertificate(); own != nil && auth.ExpiresSoon(own, now) {
		warnings = append(warnings, "your client certificate "+auth.DescribeExpiry(own, now)+": get a new one before then")
	}
	if authority := lastExpiringRootCA(replica); authority != nil && auth.ExpiresSoon(authority, now) {
		warnings = append(warnings, "the replicas' CA "+auth.DescribeExpiry(authority, now)+": replace it for operators and sites before then")
	}
	return answer, warnings, err
}

// ExpiredCertificateNote returns a suffix for the error of an unanswered call if the client's
// certificate has expired, and otherwise "". The suffix also mentions the replicas' certificates: they
// usually expire on the same day, and a replica without a valid certificate accepts no connection.
func (e Endpoint) ExpiredCertificateNote() string {
	own, now := e.firstExpiringCertificate(), time.Now()
	if own == nil || !now.After(own.NotAfter) {
		return ""
	}
	return fmt.Sprintf("; your client certificate %s, and those of the replicas may have too: renew them, and see --%s",
		auth.DescribeExpiry(own, now), CertFileFlag)
}

// firstExpiringCertificate returns the certificate in the client's chain that expires first, or nil if the client
// presents none.
func (e Endpoint) firstExpiringCertificate() *x509.Certificate {
	if e.TLS == nil || len(e.TLS.Certificates) == 0 {
		return nil
	}
	var first *x509.Certificate
	for _, der := range e.TLS.Certificates[0].Certificate {
		if parsed, err := x509.ParseCertificate(der); err == nil && (first == nil || parsed.NotAfter.Before(first.NotAfter)) {
			first = parsed
		}
	}
	return first
}

// lastExpiringRootCA returns the root CA that expires last among the verified chains of a replica. It
// returns nil without TLS, and for SPIRE, which rotates its CAs by itself and late in their lifetime.
func lastExpiringRootCA(replica peer.Peer) (last *x509.Certificate) {
	info, _ := replica.AuthInfo.(credentials.TLSInfo)
	for _, chain := range info.State.VerifiedChains {
		root := chain[len(chain)-1]
		if slices.ContainsFunc(chain, hasSPIFFEID) {
			return nil
		}
		if last == nil || root.NotAfter.After(last.NotAfter) {
			last = root
		}
	}
	return last
}

func hasSPIFFEID(certificate *x509.Certificate) bool {
	return len(certificate.URIs) > 0 && certificate.URIs[0].Scheme == "spiffe"
}
