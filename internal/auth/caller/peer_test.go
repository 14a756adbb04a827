package caller_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
)

func TestWhoIsAtTheOtherEnd(t *testing.T) {
	tcp := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 5}
	secured := func(certificate *x509.Certificate, verified bool) credentials.AuthInfo {
		state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{certificate}}
		if verified {
			state.VerifiedChains = [][]*x509.Certificate{{certificate}}
		}
		return credentials.TLSInfo{State: state}
	}
	ops := &x509.Certificate{
		Subject: pkix.Name{CommonName: "ops"}, DNSNames: []string{"ops.example.org"}, EmailAddresses: []string{"ops@example.org"},
		URIs: []*url.URL{{Scheme: "spiffe", Host: "example.org", Path: "/ops"}},
	}
	for what, c := range map[string]struct {
		from peer.Peer
		want caller.Caller
	}{
		"nobody":    {},
		"plaintext": {peer.Peer{Addr: tcp}, caller.Caller{Address: "192.0.2.1:5"}},
		"a Unix socket": {
			peer.Peer{Addr: &net.UnixAddr{Net: "unix"}, LocalAddr: &net.UnixAddr{Net: "unix", Name: "/run/slim-cp.sock"}},
			caller.Caller{Name: "local user", AuthMethod: caller.Unix, Address: "/run/slim-cp.sock", Names: []string{"local user"}},
		},
		"TLS without a certificate": {peer.Peer{Addr: tcp, AuthInfo: credentials.TLSInfo{}}, caller.Caller{Address: "192.0.2.1:5"}},
		"a certificate that nobody verified": {
			peer.Peer{Addr: tcp, AuthInfo: secured(ops, false)}, caller.Caller{Address: "192.0.2.1:5"},
		},
		"a certificate": {
			peer.Peer{Addr: tcp, AuthInfo: secured(ops, true)},
			caller.Caller{
				Name: "spiffe://example.org/ops", AuthMethod: caller.Certificate, Address: "192.0.2.1:5",
				Names: []string{"spiffe://example.org/ops", "ops.example.org", "ops@example.org", "ops"},
			},
		},
		"a certificate without a name that can be used": {
			peer.Peer{Addr: tcp, AuthInfo: secured(&x509.Certificate{
				SerialNumber: big.NewInt(0xabc), DNSNames: []string{strings.Repeat("a", caller.MaxNameBytes+1)},
			}, true)},
			caller.Caller{Name: "certificate abc", AuthMethod: caller.Certificate, Address: "192.0.2.1:5", Names: []string{"certificate abc"}},
		},
	} {
		got := caller.FromPeer(peer.NewContext(t.Context(), &c.from))
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", what, got, c.want)
		}
		if _, err := got.Header(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}
