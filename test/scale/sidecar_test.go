//go:build e2e

package scale_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// sidecarProcess is a process of "slim-cp sidecar".
type sidecarProcess struct {
	*process.Process
	dir, listen string
}

func startSidecar(tb testing.TB, binaries process.Binaries, settings string) *sidecarProcess {
	s := &sidecarProcess{dir: filepath.Join(tb.TempDir(), "dir"), listen: process.Loopback(process.FreePort(tb))}
	s.Process = process.Start(tb, process.Spec{
		Name: "sidecar", Path: binaries.Path("slim-cp"), LogLines: 5,
		Args: []string{"sidecar", "--config", fileWith(tb, settings), "--dir", s.dir, "--listen", s.listen},
	})
	s.WaitFor(tb, "start", time.Minute, func(line process.Line) bool {
		return strings.Contains(line.Text, "waiting for the node")
	})
	return s
}

// attach makes a simulated node connect to the sidecar.
func (s *sidecarProcess) attach(tb testing.TB, node *simulator.NodeOptions) {
	own, err := tls.LoadX509KeyPair(filepath.Join(s.dir, "node.pem"), filepath.Join(s.dir, "node.key"))
	if err != nil {
		tb.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(s.dir, "ca.pem"))
	if err != nil {
		tb.Fatal(err)
	}
	node.Servers = []simulator.Server{{s.listen}}
	node.TLS = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{own}, NextProtos: []string{"h2"}}
	node.TLS.RootCAs.AppendCertsFromPEM(ca)
}

func fileWith(tb testing.TB, text string) string {
	path := filepath.Join(tb.TempDir(), "config.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}
