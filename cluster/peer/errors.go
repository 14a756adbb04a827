package peer

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Errors of a refused connection.
var (
	// ErrWrongCluster: the other side belongs to another cluster.
	ErrWrongCluster = errors.New("wrong cluster")
	// ErrWrongProtocol: the other side speaks another version of this protocol.
	ErrWrongProtocol = errors.New("wrong protocol version")
	// ErrRemoved: this replica's id was removed from the cluster.
	ErrRemoved = errors.New("this replica was removed from the cluster")
	// ErrDuplicate: another process lives under this replica's id.
	ErrDuplicate = errors.New("another process uses this replica's id")
	// ErrNoCluster: the other side is not a member of a cluster.
	ErrNoCluster = errors.New("not a member of a cluster")
	// ErrOtherReplica: another replica than the wanted one is at the address.
	ErrOtherReplica = errors.New("another replica is there")
	// ErrCertificate: the certificate is not that of the replica that uses it.
	ErrCertificate = errors.New("certificate of another replica")
	// ErrUnproven: the other side did not prove that it is the member that it claims to be.
	ErrUnproven = errors.New("no proof of membership")
	// ErrClosed: the port is closed.
	ErrClosed = errors.New("cluster port is closed")
)

// errNoCertificate: this side has none that is valid.
var errNoCertificate = errors.New("this replica has no valid certificate for the cluster port")

// errEvicted: a connection was closed before its hello to make room for others.
var errEvicted = errors.New("it was slow, and others came")

// refusals maps what is refused on the wire to errors, one to one.
var refusals = map[slimcppb.Refusal]error{
	slimcppb.Refusal_REFUSAL_WRONG_CLUSTER:  ErrWrongCluster,
	slimcppb.Refusal_REFUSAL_WRONG_PROTOCOL: ErrWrongProtocol,
	slimcppb.Refusal_REFUSAL_REMOVED:        ErrRemoved,
	slimcppb.Refusal_REFUSAL_DUPLICATE:      ErrDuplicate,
	slimcppb.Refusal_REFUSAL_NO_CLUSTER:     ErrNoCluster,
	slimcppb.Refusal_REFUSAL_OTHER_REPLICA:  ErrOtherReplica,
	slimcppb.Refusal_REFUSAL_CERTIFICATE:    ErrCertificate,
	slimcppb.Refusal_REFUSAL_UNPROVEN:       ErrUnproven,
}

// refusalOf returns how an error is refused on the wire.
func refusalOf(err error) slimcppb.Refusal {
	for refusal, known := range refusals {
		if errors.Is(err, known) {
			return refusal
		}
	}
	return slimcppb.Refusal_REFUSAL_WRONG_CLUSTER
}

// refused returns the error of an answer, nil if the connection stands.
func refused(answer *slimcppb.HelloAnswer, address string) error {
	refusal := answer.GetRefusal()
	if refusal == slimcppb.Refusal_REFUSAL_NONE {
		return nil
	}
	return fmt.Errorf("%s refused the connection: %s%.0w", address, answer.GetReason(), cmp.Or(refusals[refusal], ErrWrongProtocol))
}

// foreignError: the other side speaks, but not this protocol.
type foreignError struct {
	head [8]byte // what it said first
}

func (e *foreignError) Error() string {
	switch {
	case e.usesTLS():
		return "it speaks TLS"
	case e.usesHTTP2():
		return "it speaks HTTP/2, as the ports for operators and nodes do; the cluster port is that of cluster.endpoint"
	case slices.ContainsFunc(e.head[:], func(b byte) bool { return b < ' ' || b > '~' }):
		return "it speaks another protocol"
	}
	return fmt.Sprintf("it says %q", e.head[:])
}

// usesHTTP2 reports whether what came is the SETTINGS frame with which an HTTP/2 server begins:
// after three bytes of length it has type 4, no flags and stream 0.
func (e *foreignError) usesHTTP2() bool { return [5]byte(e.head[3:]) == [5]byte{4} }

// usesTLS reports whether what came is a TLS record: an alert or a handshake.
func (e *foreignError) usesTLS() bool {
	return (e.head[0] == 0x15 || e.head[0] == 0x16) && e.head[1] == 3
}

// hungUp reports whether an error is only that the other side is gone.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// explainHandshake says why there is no TLS with an address.
func explainHandshake(address string, err error) error {
	var plain tls.RecordHeaderError
	switch {
	case errors.As(err, &plain):
		return fmt.Errorf("%s is not the cluster port of a slim-cp replica with TLS: %w", address, err)
	case hungUp(err):
		return fmt.Errorf("%s hung up; it may not use TLS as this replica does, or not be the cluster port of a slim-cp replica: %w", address, err)
	}
	return fmt.Errorf("%s: %w", address, err)
}

// explainHello says why an address did not answer the hello.
func explainHello(address string, secured bool, err error) error {
	var stranger *foreignError
	switch {
	case errors.As(err, &stranger) && stranger.usesTLS():
		return fmt.Errorf("%s uses TLS, and this replica does not: %w", address, err)
	case errors.As(err, &stranger):
		return fmt.Errorf("%s is not the cluster port of a slim-cp replica: %w", address, err)
	case hungUp(err) && secured:
		return fmt.Errorf("%s hung up; it may not be the cluster port of a slim-cp replica: %w", address, err)
	case hungUp(err):
		return fmt.Errorf("%s hung up; it may use TLS, unlike this replica, or not be the cluster port of a slim-cp replica: %w", address, err)
	}
	return fmt.Errorf("%s: %w", address, err)
}

// errTLS: a caller did not get through the TLS handshake.
var errTLS = errors.New("TLS handshake failed")

// levelOf says how a refused connection is logged. Wrong credentials are a warning; probes
// that hang up, and replicas that look for each other, are not.
func levelOf(err error) hclog.Level {
	if errors.Is(err, ErrCertificate) || errors.Is(err, ErrUnproven) || errors.Is(err, errTLS) && !hungUp(err) {
		return hclog.Warn
	}
	return hclog.Debug
}
