package process

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/auth/selfsigned"
	"github.com/slim-cp/slim-cp/internal/files/filecall"
	"github.com/slim-cp/slim-cp/internal/files/input"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// This file checks the files on the disk, as the sidecar's own user. A running sidecar has its settings in
// memory, so a mistake would show only at its next start.

// checkFiles adds the site's certificates to its status, and warns of what a restart would meet.
func (s *Settings) checkFiles(ctx context.Context, site *slimcppb.SiteStatus) {
	warn := func(reason slimcppb.Reason, cause, remedy string) {
		site.Findings = append(site.Findings, sidecar.NewFinding(reason, slimcppb.Impact_IMPACT_NONE, cause, remedy))
	}
	switch next, err := Load(ctx, s.flags, io.Discard); {
	case err != nil:
		warn(slimcppb.Reason_REASON_RESTART_WOULD_FAIL, "a restart would fail: "+err.Error(),
			"correct the file, and let the sidecar's user read it and all that it names")
	case site.GetReplica().GetAttached() && s.registeredSecret.Load() != auth.Fingerprint([]byte(next.configAtStart.Auth.Secret)):
		// The sidecar registers again by itself as soon as it has a secret that the cluster knows.
		warn(slimcppb.Reason_REASON_RESTART_WOULD_FAIL, "a restart may fail: the secret has changed, and the cluster has not taken the new one",
			"put the old secret back, or have the cluster's operator add the new one")
	case !bytes.Equal(next.configText, s.configText):
		warn(slimcppb.Reason_REASON_FILE_NOT_IN_EFFECT, s.flags.ConfigPath+" has changed since the sidecar started", "restart the sidecar")
	}
	if err := s.checkOwnCertificates(ctx); err != nil && !errors.Is(err, filecall.ErrHung) {
		warn(slimcppb.Reason_REASON_RESTART_WOULD_FAIL, "a restart would fail: "+err.Error(),
			"remove "+filepath.Join(s.flags.Dir, selfsigned.AuthorityFile)+", and restart the sidecar and its node")
	}
	now := time.Now()
	for _, each := range s.certificatesInUse(ctx) {
		site.Certificates = append(site.Certificates, &slimcppb.SiteCertificate{
			Use: each.use, Subject: note.OneLine(auth.CertificateName(each.certificate)), ExpiresUnixSeconds: each.certificate.NotAfter.Unix(),
		})
		if auth.ExpiresSoon(each.certificate, now) {
			warn(slimcppb.Reason_REASON_CALLER_CERTIFICATE, each.use+": "+auth.DescribeExpiry(each.certificate, now), "put a new one in its place")
		}
	}
}

// checkOwnCertificates returns why a start would refuse the certificates of node and sidecar. It would replace missing ones.
func (s *Settings) checkOwnCertificates(ctx context.Context) error {
	return filecall.Run(s.flags.Dir, filecall.Timeout, func() error {
		if !fileExists(s.flags.Dir, selfsigned.AuthorityFile) {
			return nil
		}
		_, err := loadTLS(ctx, s.flags.Dir, netip.MustParseAddrPort(s.configAtStart.Listen).Addr().AsSlice())
		return err
	})
}

type usedCertificate struct {
	use         string
	certificate *x509.Certificate
}

// certificatesInUse returns those that the sidecar has in files. A file that cannot be read is left out,
// since the check of a restart reports it.
func (s *Settings) certificatesInUse(ctx context.Context) (all []usedCertificate) {
	f := s.configAtStart
	for _, file := range []struct{ use, path string }{
		{"CA of the replicas", f.Controller.TLS.CASource.Given.Path},
		{"client certificate for the replicas", f.Controller.TLS.Source.Given.Cert},
		{"CA of links", f.Links.CAFile},
		{"certificate of the node for its sidecar", filepath.Join(f.Dir, "node.pem")},
	} {
		if file.path == "" {
			continue
		}
		certificates, _ := input.ReadCertificates(ctx, file.path)
		for _, certificate := range certificates[:min(len(certificates), maxListedCertificates)] {
			all = append(all, usedCertificate{file.use, certificate})
		}
	}
	return all
}

// maxListedCertificates bounds those of one file, which may be the bundle of a system.
const maxListedCertificates = 4
