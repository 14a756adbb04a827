package process

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
	testprocess "github.com/slim-cp/slim-cp/test/rig/process"
)

// siteFile writes a sidecar's file, in which DIR stands for its folder.
func siteFile(t *testing.T, dir, more string) string {
	t.Helper()
	text := "dir: DIR/state\ncontroller: {endpoint: 'https://127.0.0.1:1'}\n" + more
	path := filepath.Join(dir, "sidecar.yaml")
	must.Succeed(t, os.WriteFile(path, []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600))
	return path
}

func TestOnlyAMistakeInTheSidecarsOwnFileIsFinal(t *testing.T) {
	const secret = "auth: {type: shared_secret, secret: 'the secret of a site, 32 bytes or more'}\n"
	for more, isInvalid := range map[string]bool{
		"log_levl: info":    true,
		"listen: [":         true,
		"listen: 0.0.0.0:1": true,
		"auth: {type: shared_secret, secret: '${file:/dev/null}'}":     false,
		"auth: {type: shared_secret, secret: '${file:DIR/missing}'}":   false,
		"auth: {type: shared_secret, secret: '${env:NOT_SET_AT_ALL}'}": false,
		secret + "links: {mtls: true, ca_file: DIR/missing}":           false,
		secret + "links: {mtls: true, ca_file: DIR/sidecar.yaml}":      false,
	} {
		_, err := Load(t.Context(), Flags{ConfigPath: siteFile(t, t.TempDir(), more)}, io.Discard)
		if err == nil || errors.As(err, new(InvalidFileError)) != isInvalid {
			t.Errorf("%s: %#v", more, err)
		}
	}
	if _, err := Load(t.Context(), Flags{ConfigPath: filepath.Join(t.TempDir(), "missing")}, io.Discard); errors.As(err, new(InvalidFileError)) {
		t.Errorf("a missing file: %#v", err)
	}
}

func TestStatusWarnsOfWhatARestartWouldMeet(t *testing.T) {
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	must.Succeed(t, os.WriteFile(secret, []byte("the secret of a site, 32 bytes or more"), 0o600))
	more := fmt.Sprintf("listen: %s\nauth: {type: shared_secret, secret: '${file:DIR/secret}'}\n", testprocess.Loopback(testprocess.FreePort(t)))
	settings := must.Value(Load(t.Context(), Flags{ConfigPath: siteFile(t, dir, more)}, io.Discard))
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- settings.Run(ctx, "1.2.3") }()
	defer func() { stop(); must.Succeed(t, <-stopped) }()

	expect := func(reason slimcppb.Reason, cause string) {
		t.Helper()
		var site *slimcppb.SiteStatus
		must.Wait{Timeout: 10 * time.Second, Interval: 10 * time.Millisecond}.UntilTrue(t, "the sidecar answers", func() bool {
			site, _ = Status(ctx, filepath.Join(dir, "state"))
			return site != nil
		})
		last := site.GetFindings()[len(site.GetFindings())-1]
		if last.GetReason() != reason || !strings.Contains(last.GetCause(), cause) || len(site.GetCertificates()) != 1 {
			t.Errorf("want %v with %q in %v", reason, cause, site)
		}
		if site.GetHealthy() || site.GetSummary() != "Not healthy: the node is not connected to its sidecar" {
			t.Errorf("the verdict of %v", site)
		}
	}
	expect(slimcppb.Reason_REASON_NODE_DISCONNECTED, "not connected")
	siteFile(t, dir, more+"log_level: debug")
	expect(slimcppb.Reason_REASON_FILE_NOT_IN_EFFECT, "has changed")
	siteFile(t, dir, more+"log_levl: debug")
	expect(slimcppb.Reason_REASON_RESTART_WOULD_FAIL, "log_levl")
	siteFile(t, dir, more)
	must.Succeed(t, os.Remove(secret))
	expect(slimcppb.Reason_REASON_RESTART_WOULD_FAIL, secret)
	must.Succeed(t, os.Chmod(filepath.Join(dir, "state", "sidecar.key"), 0o604))
	expect(slimcppb.Reason_REASON_RESTART_WOULD_FAIL, "every user can read")
}

func TestStatusWarnsOfASecretThatTheClusterHasNotTaken(t *testing.T) {
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	must.Succeed(t, os.WriteFile(secret, []byte("the secret of a site, 32 bytes or more"), 0o600))
	file := siteFile(t, dir, "auth: {type: shared_secret, secret: '${file:DIR/secret}'}\n")
	settings := must.Value(Load(t.Context(), Flags{ConfigPath: file}, io.Discard))
	expect := func(isAttached bool, warnings int) {
		t.Helper()
		site := &slimcppb.SiteStatus{Replica: &slimcppb.SiteReplica{Attached: isAttached}}
		if settings.checkFiles(t.Context(), site); len(site.GetFindings()) != warnings {
			t.Errorf("the findings are %v", site.GetFindings())
		}
	}
	must.Value(settings.token(t.Context(), "berlin", "n"))
	expect(true, 0)
	must.Succeed(t, os.WriteFile(secret, []byte("the secret of another site, as long"), 0o600))
	expect(true, 1)
	expect(false, 0) // The next registration tries the file's secret.
	must.Value(settings.token(t.Context(), "berlin", "n"))
	expect(true, 0)
}

func TestSiteWithOnlyAWarningIsHealthy(t *testing.T) {
	options := Options{Dir: t.TempDir(), CheckFiles: func(_ context.Context, site *slimcppb.SiteStatus) {
		site.Findings = append(site.Findings, &slimcppb.Finding{Impact: slimcppb.Impact_IMPACT_NONE, Cause: "a restart would fail"})
	}}
	runSite(t, options)
	var site *slimcppb.SiteStatus
	shortWait.UntilTrue(t, "a replica serves the node", func() bool {
		site, _ = Status(t.Context(), options.Dir)
		return site.GetReplica().GetAttached()
	})
	if !site.GetHealthy() || !strings.HasSuffix(site.GetSummary(), "; warning: a restart would fail") {
		t.Errorf("the site is %v", site)
	}
}

func TestCertificateThatExpiresSoonIsAWarning(t *testing.T) {
	dir := t.TempDir()
	public, private, err := ed25519.GenerateKey(nil)
	must.Succeed(t, err)
	const more = "auth: {type: shared_secret, secret: 'the secret of a site, 32 bytes or more'}\nlinks: {mtls: true, ca_file: DIR/ca.pem}"
	const year = 365 * 24 * time.Hour
	for left, warnings := range map[time.Duration]int{time.Hour: 1, year: 0} {
		template := &x509.Certificate{NotBefore: time.Now().Add(-year), NotAfter: time.Now().Add(left), IsCA: true, BasicConstraintsValid: true}
		der := must.Value(x509.CreateCertificate(rand.Reader, template, template, public, private))
		must.Succeed(t, os.WriteFile(filepath.Join(dir, "ca.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
		site := &slimcppb.SiteStatus{}
		must.Value(Load(t.Context(), Flags{ConfigPath: siteFile(t, dir, more)}, io.Discard)).checkFiles(t.Context(), site)
		if found := site.GetFindings(); len(found) != warnings || warnings > 0 && !strings.HasPrefix(found[0].GetCause(), "CA of links: ") {
			t.Errorf("with %v left, the findings are %v", left, found)
		}
	}
}
