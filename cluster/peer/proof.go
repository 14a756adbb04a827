package peer

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Both sides of a connection prove that they have a membership key:
//
//	dialler:  Hello, with its newest key and a nonce
//	acceptor: a challenge, with the newest key that both have and a nonce
//	dialler:  Proof
//	acceptor: HelloAnswer, with its own proof
//
// If either has no key, the answer follows the hello and nothing is proved.

const nonceBytes = 32

// Keys are a replica's membership keys. An index names a key; a higher one is newer, and
// 0 is none. The methods must not block.
type Keys interface {
	// Newest returns the index of the newest key.
	Newest() uint64
	// Key returns a key, nil if this replica does not have it.
	Key(index uint64) []byte
	// Required returns the oldest key that is accepted from a replica.
	Required(replicaID string) uint64
}

// noKeys are those of a port that neither gives nor requires proofs.
type noKeys struct{}

func (noKeys) Newest() uint64         { return 0 }
func (noKeys) Key(uint64) []byte      { return nil }
func (noKeys) Required(string) uint64 { return 0 }

func newChallenge(index uint64) *slimcppb.Challenge {
	if index == 0 {
		return nil
	}
	nonce := make([]byte, nonceBytes)
	_, _ = rand.Read(nonce) // it never fails
	return &slimcppb.Challenge{KeyIndex: index, Nonce: nonce}
}

// exchange is the proof on one connection. With the zero value nothing was proved.
type exchange struct {
	index uint64
	key   []byte // of this connection alone
}

// newExchange derives the key of a connection from a membership key, both nonces and the
// hello. With TLS the session is part of it, so nobody can relay a proof.
func newExchange(conn net.Conn, key []byte, hello *slimcppb.Hello, challenge *slimcppb.Challenge) (exchange, error) {
	var session []byte
	if secured, ok := conn.(*tls.Conn); ok {
		state := secured.ConnectionState()
		var err error
		if session, err = state.ExportKeyingMaterial("EXPORTER-slim-cp-membership", nil, sha256.Size); err != nil {
			return exchange{}, err
		}
	}
	return exchange{index: challenge.GetKeyIndex(), key: sign(key, "%x %x %x %d %d %q",
		session, hello.GetChallenge().GetNonce(), challenge.GetNonce(), hello.GetKind(), hello.GetBoots(),
		[]string{hello.GetClusterId(), hello.GetReplicaId(), hello.GetBootId(), hello.GetAdvertise(), hello.GetWantedReplicaId()},
	)}, nil
}

func sign(key []byte, format string, values ...any) []byte {
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, format, values...)
	return mac.Sum(nil)
}

func (e exchange) ofDialler() []byte { return sign(e.key, "dialler") }

func (e exchange) ofAcceptor(answer *slimcppb.HelloAnswer) []byte {
	if e.index == 0 {
		return nil
	}
	return sign(e.key, "acceptor %q %q %d %d %d",
		answer.GetReplicaId(), answer.GetBootId(), answer.GetBoots(), answer.GetLastIndex(), answer.GetRefusal())
}

// challenge has the dialler prove the newest key that both sides have. A wrong proof
// counts as none.
func (p *Port) challenge(conn net.Conn, hello *slimcppb.Hello) (exchange, error) {
	index := min(p.options.Keys.Newest(), hello.GetChallenge().GetKeyIndex())
	key := p.options.Keys.Key(index)
	asks := hello.GetClusterId() == "" && hello.GetKind() == slimcppb.ConnectionKind_CONNECTION_KIND_RPC // see Ask
	if key == nil || !asks && hello.GetClusterId() != p.options.Hello().GetClusterId() {
		return exchange{}, nil
	}
	challenge, proof := newChallenge(index), &slimcppb.Proof{}
	if err := writeFrame(conn, &slimcppb.HelloAnswer{Protocol: Protocol, Challenge: challenge}); err != nil {
		return exchange{}, err
	}
	if err := readFrame(conn, proof); err != nil {
		return exchange{}, err
	}
	proved, err := newExchange(conn, key, hello, challenge)
	if err != nil || !hmac.Equal(proof.GetMac(), proved.ofDialler()) {
		return exchange{}, err
	}
	return proved, nil
}

// greet says hello and meets a challenge. It returns the answer, and the index of the key
// that the other side has proved.
func (p *Port) greet(conn net.Conn, hello *slimcppb.Hello) (answer *slimcppb.HelloAnswer, proved uint64, err error) {
	answer = &slimcppb.HelloAnswer{}
	if err := writeFrame(conn, hello); err != nil {
		return nil, 0, err
	}
	if err := readFrame(conn, answer); err != nil || answer.GetChallenge() == nil {
		return answer, 0, err
	}
	var proof exchange
	if key := p.options.Keys.Key(answer.GetChallenge().GetKeyIndex()); key != nil {
		if proof, err = newExchange(conn, key, hello, answer.GetChallenge()); err != nil {
			return nil, 0, err
		}
	}
	if err := writeFrame(conn, &slimcppb.Proof{Mac: proof.ofDialler()}); err != nil {
		return nil, 0, err
	}
	if err := readFrame(conn, answer); err != nil || !hmac.Equal(answer.GetMac(), proof.ofAcceptor(answer)) {
		return answer, 0, err
	}
	return answer, proof.index, nil
}

// checkProof returns ErrUnproven unless the key that was proved is accepted from a replica.
func (p *Port) checkProof(replicaID string, proved uint64) error {
	switch {
	case proved >= p.options.Keys.Required(replicaID):
		return nil
	case proved == 0:
		return fmt.Errorf("%w: %s has no membership key of this cluster", ErrUnproven, replicaID)
	}
	return fmt.Errorf("%w: %s has an outdated membership key: it was removed, or its data directory was restored from an image", ErrUnproven, replicaID)
}
