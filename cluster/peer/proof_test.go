package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

type oneKey string

func (oneKey) Newest() uint64         { return 1 }
func (oneKey) Required(string) uint64 { return 1 }
func (k oneKey) Key(uint64) []byte    { return []byte(k) }

// openWithKey opens a port that lets everybody in, one at a time.
func openWithKey(t *testing.T, key oneKey) (*Port, string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := NewPort(Options{
		Listener: listener, Keys: key, MaxHandshakes: 1, Logger: hclog.NewNullLogger(),
		Hello:         func() *slimcppb.Hello { return &slimcppb.Hello{ReplicaId: "a"} },
		Admit:         func(context.Context, *slimcppb.Hello) error { return nil },
		AdmitUnproven: func(*slimcppb.Hello, error) error { return nil },
	})
	t.Cleanup(func() { _ = port.Close() })
	return port, listener.Addr().String()
}

// A caller that does not meet the challenge makes room for the next one.
// See CVE-2010-5107.
func TestStalledProofKeepsNobodyOut(t *testing.T) {
	port, address := openWithKey(t, "key")
	for i := range 2 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		answer := &slimcppb.HelloAnswer{}
		if err = writeFrame(conn, port.newHello(slimcppb.ConnectionKind_CONNECTION_KIND_RPC, "")); err == nil {
			err = readFrame(conn, answer)
		}
		if answer.GetChallenge() == nil {
			t.Fatalf("caller %d got no challenge: %v", i, err)
		}
	}
}

func TestAskBelievesOnlyAProof(t *testing.T) {
	port, _ := openWithKey(t, "key")
	for _, key := range []oneKey{"key", "guess"} {
		_, address := openWithKey(t, key)
		if answer := port.Ask(t.Context(), address); (answer != nil) != (key == "key") {
			t.Errorf("with %q: %v", key, answer)
		}
	}
}

func TestProofIsValidForOneTLSSession(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	prove := func() []byte {
		conn, err := tls.Dial("tcp", server.Listener.Addr().String(), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		proof, err := newProofSession(conn, []byte("key"), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return proof.diallerMAC()
	}
	if first := prove(); bytes.Equal(first, prove()) {
		t.Error("a proof can be relayed to another session")
	}
}
