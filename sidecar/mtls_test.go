package sidecar_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

func keyOf(group, secret string) *linkkey.Key {
	return must.Value(linkkey.Derive(group, []byte(secret)))
}

// newTrust begins with the secret "first".
func newTrust(t *testing.T, settings links.Settings) (_ *links.Trust, secret *atomic.Pointer[string]) {
	t.Helper()
	secret = &atomic.Pointer[string]{}
	secret.Store(new("first"))
	return must.Value(links.New(links.Options{
		Settings: settings, Dir: t.TempDir(), FileMode: 0o600, Logger: hclog.NewNullLogger(),
		Secret: func(context.Context) (string, error) { return *secret.Load(), nil },
	})), secret
}

func TestSidecarRegistersAgainOnceTheClusterListsItsNewSecret(t *testing.T) {
	trust, secret := newTrust(t, links.Settings{MTLS: true})
	withLinks(t, trust, func(t *testing.T, r *rig) {
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{DomainName: new("a")})
		replica, _ := r.accept()
		attach(replica, node)
		secret.Store(new("second"))
		list := &slimcppb.NeighbourList{}
		for want, known := range []string{"first", "second"} {
			list.OwnKeys = append(list.OwnKeys, keyOf("a", known).Public())
			replica.send(note.NewAckMessage(&slimcppb.SidecarNote{Neighbours: list}))
			if synctest.Sleep(5 * time.Second); len(r.streams) != want {
				t.Fatalf("the list with the %s secret leads to %d new streams, want %d", known, len(r.streams), want)
			}
		}
	})
}

func TestEvictedHubClosesTheLinksThatItHasAccepted(t *testing.T) {
	listener := must.Value(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: process.FreePort(t)}))
	defer listener.Close()
	settings := links.Settings{MTLS: true, Listen: process.Loopback(process.FreePort(t)), NodeListener: listener.Addr().String()}
	trust, _ := newTrust(t, settings)
	key, roots := keyOf("a", "first"), x509.NewCertPool()
	roots.AddCert(must.Value(x509.ParseCertificate(must.Value(key.Anchor(keyOf("hub", "first").Public(), []string{"hub"})))))
	security := &tls.Config{ServerName: "hub", RootCAs: roots, Certificates: []tls.Certificate{must.Value(key.Certificate(""))}}

	withLinks(t, trust, func(t *testing.T, r *rig) {
		details := []*controllerpb.ConnectionDetails{
			{Endpoint: settings.NodeListener, ExternalEndpoint: new("hub:443"), TlsRequired: true},
		}
		node, _ := r.connect(&controllerpb.RegisterNodeRequest{DomainName: new("hub"), ConnectionDetails: details})
		replica, _ := r.accept()
		attach(replica, node)

		// Fake time stands still while a real port is open. So send would never return, and only
		// the deadlines of sockets bound a wait.
		neighbour := &slimcppb.Neighbour{Group: "a", Keys: [][]byte{key.Public()}}
		trust.SetNeighbours(&slimcppb.NeighbourList{Neighbours: []*slimcppb.Neighbour{neighbour}})
		link := tls.Client(must.Value(net.Dial("tcp", settings.Listen)), security)
		defer link.Close()
		deadline := time.Now().Add(10 * time.Second)
		if err := errors.Join(link.SetDeadline(deadline), listener.SetDeadline(deadline), link.Handshake()); err != nil {
			t.Fatal(err)
		}
		atNode := must.Value(listener.Accept())
		defer atNode.Close()

		if err := replica.write(note.NewAckMessage(&slimcppb.SidecarNote{Evicted: true})); err != nil {
			t.Fatal(err)
		}
		if _, err := link.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the link is not closed: %v", err)
		}
	})
}
