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

// Keys are a replica's membership keys: shared secrets with which replicas prove to each other that
// they are members. Each key has an index; a higher index is newer, and 0 means no key. The methods
// must not block.
type Keys interface {
	// Newest returns the index of the newest key.
	Newest() uint64
	// Key returns a key, nil if this replica does not have it.
	Key(index uint64) []byte
	// Required returns the index of the oldest key that is accepted from a replica.
	Required(replicaID string) uint64
}

// noKeys implements Keys for a port that neither gives nor requires proofs of membership.
type noKeys struct{}

func (noKeys) Newest() uint64         { return 0 }
func (noKeys) Key(uint64) []byte      { return nil }
func (noKeys) Required(string) uint64 { return 0 }

func newChallenge(index uint64) *slimcppb.Challenge {
	if index == 0 {
		return nil
	}
	nonce := make([]byte, nonceBytes)
	_, _ = rand.Read(nonce) // rand.Read never fails
	return &slimcppb.Challenge{KeyIndex: index, Nonce: nonce}
}

// proofSession computes the proofs of membership for one connection. The zero value means that nothing
// was proved.
type proofSession struct {
	keyIndex uint64
	key      []byte // derived for this connection only
}

// newProofSession derives a connection's key from a membership key, both nonces and the hello. With TLS
// it includes the TLS session, so nobody can relay a proof.
func newProofSession(conn net.Conn, key []byte, hello *slimcppb.Hello, challenge *slimcppb.Challenge) (proofSession, error) {
	var session []byte
	if secured, ok := conn.(*tls.Conn); ok {
		state := secured.ConnectionState()
		var err error
		if session, err = state.ExportKeyingMaterial("EXPORTER-slim-cp-membership", nil, sha256.Size); err != nil {
			return proofSession{}, err
		}
	}
	return proofSession{keyIndex: challenge.GetKeyIndex(), key: hmacOf(key, "%x %x %x %d %d %q",
		session, hello.GetChallenge().GetNonce(), challenge.GetNonce(), hello.GetKind(), hello.GetBoots(),
		[]string{hello.GetClusterId(), hello.GetReplicaId(), hello.GetBootId(), hello.GetAdvertise(), hello.GetWantedReplicaId()},
	)}, nil
}

func hmacOf(key []byte, format string, values ...any) []byte {
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, format, values...)
	return mac.Sum(nil)
}

func (e proofSession) diallerMAC() []byte { return hmacOf(e.key, "dialler") }

func (e proofSession) acceptorMAC(answer *slimcppb.HelloAnswer) []byte {
	if e.keyIndex == 0 {
		return nil
	}
	return hmacOf(e.key, "acceptor %q %q %d %d %d",
		answer.GetReplicaId(), answer.GetBootId(), answer.GetBoots(), answer.GetLastIndex(), answer.GetRefusal())
}

// challengeDialler makes the dialler prove that it has the newest membership key that both sides have.
// A wrong proof counts as no proof.
func (p *Port) challengeDialler(conn net.Conn, hello *slimcppb.Hello) (proofSession, error) {
	index := min(p.options.Keys.Newest(), hello.GetChallenge().GetKeyIndex())
	key := p.options.Keys.Key(index)
	asks := hello.GetClusterId() == "" && hello.GetKind() == slimcppb.ConnectionKind_CONNECTION_KIND_RPC // the caller only wants to know which replica is here: see Ask
	if key == nil || !asks && hello.GetClusterId() != p.options.Hello().GetClusterId() {
		return proofSession{}, nil
	}
	challenge, proof := newChallenge(index), &slimcppb.Proof{}
	if err := writeFrame(conn, &slimcppb.HelloAnswer{Protocol: Protocol, Challenge: challenge}); err != nil {
		return proofSession{}, err
	}
	if err := readFrame(conn, proof); err != nil {
		return proofSession{}, err
	}
	proved, err := newProofSession(conn, key, hello, challenge)
	if err != nil || !hmac.Equal(proof.GetMac(), proved.diallerMAC()) {
		return proofSession{}, err
	}
	return proved, nil
}

// sendHelloAndProof sends the hello, and responds to a challenge if one comes. It returns the answer,
// and the index of the key that the other side has proved, or 0.
func (p *Port) sendHelloAndProof(conn net.Conn, hello *slimcppb.Hello) (answer *slimcppb.HelloAnswer, proved uint64, err error) {
	answer = &slimcppb.HelloAnswer{}
	if err := writeFrame(conn, hello); err != nil {
		return nil, 0, err
	}
	if err := readFrame(conn, answer); err != nil || answer.GetChallenge() == nil {
		return answer, 0, err
	}
	var proof proofSession
	if key := p.options.Keys.Key(answer.GetChallenge().GetKeyIndex()); key != nil {
		if proof, err = newProofSession(conn, key, hello, answer.GetChallenge()); err != nil {
			return nil, 0, err
		}
	}
	if err := writeFrame(conn, &slimcppb.Proof{Mac: proof.diallerMAC()}); err != nil {
		return nil, 0, err
	}
	if err := readFrame(conn, answer); err != nil || !hmac.Equal(answer.GetMac(), proof.acceptorMAC(answer)) {
		return answer, 0, err
	}
	return answer, proof.keyIndex, nil
}

// checkProof returns ErrUnproven unless the membership key that a replica has proved to have is at
// least as new as the one required from it.
func (p *Port) checkProof(replicaID string, proved uint64) error {
	switch {
	case proved >= p.options.Keys.Required(replicaID):
		return nil
	case proved == 0:
		return fmt.Errorf("%w: %s has no membership key of this cluster", ErrUnproven, replicaID)
	}
	return fmt.Errorf("%w: %s has an outdated membership key: it was removed, or its data directory was restored from an image", ErrUnproven, replicaID)
}
