package peer

import (
	"context"
	"net"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

type oneKey struct{ noKeys }

func (oneKey) Newest() uint64    { return 1 }
func (oneKey) Key(uint64) []byte { return []byte("key") }

// B-65: a caller that does not meet the challenge makes room for the next one.
func TestStalledProofKeepsNobodyOut(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := NewPort(Options{
		Listener: listener, Keys: oneKey{}, MaxHandshakes: 1, Logger: hclog.NewNullLogger(),
		Hello: func() *slimcppb.Hello { return &slimcppb.Hello{ReplicaId: "a"} },
		Admit: func(context.Context, *slimcppb.Hello) error { return nil },
	})
	defer port.Close()
	for i := range 2 {
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		answer := &slimcppb.HelloAnswer{}
		if err = writeFrame(conn, port.hello(slimcppb.ConnectionKind_CONNECTION_KIND_RPC, "")); err == nil {
			err = readFrame(conn, answer)
		}
		if answer.GetChallenge() == nil {
			t.Fatalf("caller %d got no challenge: %v", i, err)
		}
	}
}
