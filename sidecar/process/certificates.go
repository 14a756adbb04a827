package process

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/slim-cp/slim-cp/internal/auth/selfsigned"
	"github.com/slim-cp/slim-cp/internal/files/durable"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// unusedFile marks certificates that PrepareForSystemdUnit has created, and that no sidecar has started with yet.
const unusedFile = "unused"

// chooseCertificateDir returns the directory for the certificates: the configured one, or else the
// state directory of the sidecar's systemd unit. The state directory also wins if it has certificates
// that were already used. The unit of version 0.3.0 overrode the configured directory, so the node
// trusts those certificates.
func chooseCertificateDir(configuredDir string) string {
	unitDir, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	if unitDir == "" {
		return configuredDir
	}
	if fileExists(unitDir, "sidecar.key") && !fileExists(unitDir, unusedFile) || configuredDir == "" {
		return unitDir
	}
	if os.MkdirAll(configuredDir, 0o700) != nil { // A directory that cannot be created has only worked because an older unit overrode it, so keep the unit's.
		return unitDir
	}
	return configuredDir
}

func fileExists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

// PrepareForSystemdUnit creates the certificates, as root, in the state directory of the sidecar's
// systemd unit. It sets the owner and mode that systemd and the unit's user would have set.
func PrepareForSystemdUnit(dir string, listen net.IP, uid, gid int) error {
	if fileExists(dir, selfsigned.AuthorityFile) {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o750); err != nil { //nolint:gosec // It is a directory.
		return err
	}
	// This runs as root in a directory that the unit's user may already own, so no step follows a
	// symbolic link in it.
	if err := durable.Replace(filepath.Join(dir, unusedFile), func(*os.File) error { return nil }); err != nil {
		return err
	}
	if err := PrepareCertificates(dir, listen); err != nil {
		return err
	}
	for _, name := range []string{unusedFile, selfsigned.AuthorityFile, "node.pem", "node.key", "sidecar.pem", "sidecar.key"} {
		if err := os.Lchown(filepath.Join(dir, name), uid, gid); err != nil {
			return err
		}
	}
	return os.Chown(dir, uid, gid)
}

// PrepareCertificates creates the certificates of a sidecar and its node, unless dir has them. The node can then
// start before the sidecar.
func PrepareCertificates(dir string, listen net.IP) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	// If the directory is set up for a Unix group, the node runs as another user, so the group may read
	// the node's files.
	nodeMode := fs.FileMode(0o600)
	if info.Mode()&0o055 == 0o050 || info.Mode()&fs.ModeSetgid != 0 {
		nodeMode = 0o640
	}
	return selfsigned.Write(dir, "slim-cp sidecar authority", nodeMode,
		selfsigned.Leaf{Name: "node", IPs: []net.IP{listen}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, KeyMode: nodeMode},
		selfsigned.Leaf{Name: "sidecar", IPs: []net.IP{listen}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, KeyMode: 0o600})
}

// loadOrCreateTLS returns the TLS settings of the listener, which admit only the node's certificate. It
// creates missing certificates.
func loadOrCreateTLS(ctx context.Context, dir string, listen net.IP) (*tls.Config, error) {
	if err := PrepareCertificates(dir, listen); err != nil {
		return nil, err
	}
	_ = os.Remove(filepath.Join(dir, unusedFile)) // Remove the marker, since the certificates are now in use.
	config, err := loadTLS(ctx, dir, listen)
	if err != nil {
		return nil, fmt.Errorf("%w; to get new certificates, remove %s and restart the sidecar and its node", err, filepath.Join(dir, selfsigned.AuthorityFile))
	}
	return config, nil
}

func loadTLS(ctx context.Context, dir string, listen net.IP) (*tls.Config, error) {
	authorities, err := input.ReadCertificates(ctx, filepath.Join(dir, selfsigned.AuthorityFile))
	if err != nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: input.Pool(authorities)}
	for _, name := range []string{"node", "sidecar"} {
		path := filepath.Join(dir, name)
		pair, err := input.ReadKeyPair(ctx, path+".pem", path+".key")
		if err != nil {
			return nil, err
		}
		if info, err := os.Stat(path + ".key"); err == nil && info.Mode()&0o007 != 0 {
			return nil, fmt.Errorf("every user can read %s.key", path)
		}
		check := x509.VerifyOptions{Roots: config.ClientCAs, DNSName: listen.String(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
		if _, err := pair.Leaf.Verify(check); err != nil {
			return nil, fmt.Errorf("%s.pem: %w", path, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
