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

	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/internal/input"
	"github.com/slim-cp/slim-cp/internal/selfsigned"
)

// unusedFile marks certificates that PrepareForUnit has made, until a sidecar starts with them.
const unusedFile = "unused"

// chooseDir returns the directory for the certificates, given the one that the sidecar's file names.
// The default is the state directory of its systemd unit. Certificates that were used there stay in use
// whatever the file says: the unit of 0.3.0 overrode the file, and the node trusts them.
func chooseDir(ofFile string) string {
	ofUnit, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	if ofUnit == "" {
		return ofFile
	}
	if has(ofUnit, "sidecar.key") && !has(ofUnit, unusedFile) || ofFile == "" {
		return ofUnit
	}
	if os.MkdirAll(ofFile, 0o700) != nil { // Such a file has only worked through that override.
		return ofUnit
	}
	return ofFile
}

func has(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

// PrepareForUnit is Prepare by root, for the state directory of the sidecar's unit. It leaves the
// directory as systemd and the unit's user would have made it.
func PrepareForUnit(dir string, listen net.IP, uid, gid int) error {
	if has(dir, selfsigned.AuthorityFile) {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o750); err != nil { //nolint:gosec // It is a directory.
		return err
	}
	// The user may own the directory already, so nothing here follows a link in it.
	if err := durable.Replace(filepath.Join(dir, unusedFile), func(*os.File) error { return nil }); err != nil {
		return err
	}
	if err := Prepare(dir, listen); err != nil {
		return err
	}
	for _, name := range []string{unusedFile, selfsigned.AuthorityFile, "node.pem", "node.key", "sidecar.pem", "sidecar.key"} {
		if err := os.Lchown(filepath.Join(dir, name), uid, gid); err != nil {
			return err
		}
	}
	return os.Chown(dir, uid, gid)
}

// Prepare makes the certificates of a sidecar and its node, unless a directory has them. With them
// the node can start first.
func Prepare(dir string, listen net.IP) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	// A directory that is set up for a group is shared with a node of another user.
	nodeMode := fs.FileMode(0o600)
	if info.Mode()&0o055 == 0o050 || info.Mode()&fs.ModeSetgid != 0 {
		nodeMode = 0o640
	}
	return selfsigned.Write(dir, "slim-cp sidecar authority", nodeMode,
		selfsigned.Leaf{Name: "node", IPs: []net.IP{listen}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, KeyMode: nodeMode},
		selfsigned.Leaf{Name: "sidecar", IPs: []net.IP{listen}, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, KeyMode: 0o600})
}

// loadOrMake returns the TLS settings of the listener, which admit only the node's certificate.
func loadOrMake(ctx context.Context, dir string, listen net.IP) (*tls.Config, error) {
	if err := Prepare(dir, listen); err != nil {
		return nil, err
	}
	_ = os.Remove(filepath.Join(dir, unusedFile)) // It is there only before the first start.
	config, err := load(ctx, dir, listen)
	if err != nil {
		return nil, fmt.Errorf("%w; to get new certificates, remove %s and restart the sidecar and its node", err, filepath.Join(dir, selfsigned.AuthorityFile))
	}
	return config, nil
}

func load(ctx context.Context, dir string, listen net.IP) (*tls.Config, error) {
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
