//go:build interop

package interop_test

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// startProxy leads whoever has the login to one address, and returns its own.
func startProxy(t *testing.T, login, address string) string {
	t.Helper()
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != login {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		far, err := net.Dial("tcp", address)
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer far.Close()
		if near, _, err := http.NewResponseController(w).Hijack(); err == nil {
			defer near.Close()
			_, _ = io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
			go func() { _, _ = io.Copy(near, far) }()
			_, _ = io.Copy(far, near)
		}
	})}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return listener.Addr().String()
}

// Only the proxy knows the hub's name, and one site has the wrong login.
func TestLinksPassAProxyWithALogin(t *testing.T) {
	t.Parallel()
	c := formCluster(t, `links: [{group: hub, neighbors: ["*"]}]`+secretsOf("hub", "new", "old", "wrong"))
	l := c.ask(t, c.replicas[0])
	hub := c.withSidecar(t, "hub", 3)
	hub.external = "hub.test:443"
	proxy := startProxy(t, "Basic "+base64.StdEncoding.EncodeToString([]byte("site:s3cret")), hub.endpoint())
	site := func(group string, release int, password string) nodeSpec {
		spec, _ := c.startSidecarWith(t, group, release, "tunnel: true\n", "HTTP_PROXY=http://site:"+password+"@"+proxy, "NO_PROXY=localhost")
		spec.internal = true
		return spec
	}
	l.start(t, hub, site("new", 3, "s3cret"), site("old", 2, "s3cret"), site("wrong", 3, "not-s3cret"))
	l.WaitLink(t, "new", "hub")
	l.WaitLink(t, "old", "hub")
	l.MustOperate(t, "ping", "new", "old", "--count", "3")
	observer.Eventually(t, "the finding names the login", func(context.Context) error {
		_, status, _ := l.Operate(t, "status")
		if status = process.Unwrapped(status); !strings.Contains(status, "the proxy asks for a login") || strings.Contains(status, "s3cret") {
			return errors.New(status)
		}
		return nil
	})
}
