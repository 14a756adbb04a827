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

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Errors of a refused connection.
var (
	// ErrWrongCluster: the other side belongs to another cluster.
	ErrWrongCluster = errors.New("wrong cluster")
	// ErrWrongProtocol: the other side speaks another version of this protocol.
	ErrWrongProtocol = errors.New("wrong protocol version")
	// ErrRemoved: this replica's id was removed from the cluster.
	ErrRemoved = errors.New("this replica was removed from the cluster")
	// ErrDuplicate: another process runs with this replica's id.
	ErrDuplicate = errors.New("another process uses this replica's id")
	// ErrNoCluster: the other side is not a member of a cluster.
	ErrNoCluster = errors.New("not a member of a cluster")
	// ErrOtherReplica: the replica at the address is not the wanted one.
	ErrOtherReplica = errors.New("another replica is there")
	// ErrCertificate: the certificate does not belong to the replica that presents it.
	ErrCertificate = errors.New("certificate of another replica")
	// ErrUnproven: the other side did not prove that it is the member that it claims to be.
	ErrUnproven = errors.New("no proof of membership")
	// ErrKeyRefused: the other side has refused this replica with ErrUnproven, which it wraps.
	ErrKeyRefused = fmt.Errorf("%w", ErrUnproven)
	// ErrRefusedAsOutdated: the other side is of this cluster, and has refused this replica's key, its count of
	// starts or its removed id. The error wraps ErrKeyRefused, ErrDuplicate or ErrRemoved too.
	ErrRefusedAsOutdated = errors.New("this replica is outdated")
	// ErrClosed: the port is closed.
	ErrClosed = errors.New("cluster port is closed")
)

// errNoCertificate: this replica has no valid client certificate.
var errNoCertificate = errors.New("this replica has no valid certificate for the cluster port")

// errEvicted: a connection was closed during its handshake, to free capacity for newer connections.
var errEvicted = errors.New("it was slow, and others came")

// refusalErrors maps the refusal codes of the protocol to errors, one to one.
var refusalErrors = map[slimcppb.Refusal]error{
	slimcppb.Refusal_REFUSAL_WRONG_CLUSTER:  ErrWrongCluster,
	slimcppb.Refusal_REFUSAL_WRONG_PROTOCOL: ErrWrongProtocol,
	slimcppb.Refusal_REFUSAL_REMOVED:        ErrRemoved,
	slimcppb.Refusal_REFUSAL_DUPLICATE:      ErrDuplicate,
	slimcppb.Refusal_REFUSAL_NO_CLUSTER:     ErrNoCluster,
	slimcppb.Refusal_REFUSAL_OTHER_REPLICA:  ErrOtherReplica,
	slimcppb.Refusal_REFUSAL_CERTIFICATE:    ErrCertificate,
	slimcppb.Refusal_REFUSAL_UNPROVEN:       ErrUnproven,
}

// refusalOf returns the refusal code that is sent for an error.
func refusalOf(err error) slimcppb.Refusal {
	for refusal, known := range refusalErrors {
		if errors.Is(err, known) {
			return refusal
		}
	}
	return slimcppb.Refusal_REFUSAL_WRONG_CLUSTER
}

// refusalError returns the error for the refusal in an answer, or nil if the connection was accepted.
func refusalError(answer *slimcppb.HelloAnswer, address string) error {
	refusal := answer.GetRefusal()
	if refusal == slimcppb.Refusal_REFUSAL_NONE {
		return nil
	}
	kind := cmp.Or(refusalErrors[refusal], ErrWrongProtocol)
	switch refusal {
	case slimcppb.Refusal_REFUSAL_UNPROVEN:
		kind = errors.Join(ErrKeyRefused, ErrRefusedAsOutdated)
	case slimcppb.Refusal_REFUSAL_DUPLICATE, slimcppb.Refusal_REFUSAL_REMOVED:
		kind = errors.Join(kind, ErrRefusedAsOutdated)
	}
	return fmt.Errorf("%s refused the connection: %s%.0w", address, answer.GetReason(), kind)
}

// foreignProtocolError means that the other side sent data of another protocol.
type foreignProtocolError struct {
	firstBytes [8]byte
}

func (e *foreignProtocolError) Error() string {
	switch {
	case e.usesTLS():
		return "it speaks TLS"
	case e.usesHTTP2():
		return "it speaks HTTP/2, as the ports for operators and nodes do; the cluster port is that of cluster.endpoint"
	case slices.ContainsFunc(e.firstBytes[:], func(b byte) bool { return b < ' ' || b > '~' }):
		return "it speaks another protocol"
	}
	return fmt.Sprintf("it says %q", e.firstBytes[:])
}

// usesHTTP2 reports whether the first bytes are the SETTINGS frame with which an HTTP/2 server begins:
// three bytes of length, then type 4, no flags and stream 0.
func (e *foreignProtocolError) usesHTTP2() bool { return [5]byte(e.firstBytes[3:]) == [5]byte{4} }

// usesTLS reports whether the first bytes are a TLS record: an alert or a handshake.
func (e *foreignProtocolError) usesTLS() bool {
	return (e.firstBytes[0] == 0x15 || e.firstBytes[0] == 0x16) && e.firstBytes[1] == 3
}

// isClosedByPeer reports whether an error only means that the other side has closed the connection.
func isClosedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// explainTLSError wraps the error of a failed TLS handshake with its likely cause.
func explainTLSError(address string, err error) error {
	var plain tls.RecordHeaderError
	switch {
	case errors.As(err, &plain):
		return fmt.Errorf("%s is not the cluster port of a slim-cp replica with TLS: %w", address, err)
	case isClosedByPeer(err):
		return fmt.Errorf("%s hung up; it may not use TLS as this replica does, or not be the cluster port of a slim-cp replica: %w", address, err)
	}
	return fmt.Errorf("%s: %w", address, err)
}

// explainHelloError wraps the error of a Hello, the first message of a connection, that got no valid
// answer. It adds the likely cause.
func explainHelloError(address string, secured bool, err error) error {
	var foreign *foreignProtocolError
	switch {
	case errors.As(err, &foreign) && foreign.usesTLS():
		return fmt.Errorf("%s uses TLS, and this replica does not: %w", address, err)
	case errors.As(err, &foreign):
		return fmt.Errorf("%s is not the cluster port of a slim-cp replica: %w", address, err)
	case isClosedByPeer(err) && secured:
		return fmt.Errorf("%s hung up; it may not be the cluster port of a slim-cp replica: %w", address, err)
	case isClosedByPeer(err):
		return fmt.Errorf("%s hung up; it may use TLS, unlike this replica, or not be the cluster port of a slim-cp replica: %w", address, err)
	}
	return fmt.Errorf("%s: %w", address, err)
}

// errTLS: a caller failed the TLS handshake.
var errTLS = errors.New("TLS handshake failed")

// refusalLogLevel returns the log level for a refused connection. Wrong credentials are a warning;
// callers that just hang up, and replicas that search for each other, are not.
func refusalLogLevel(err error) hclog.Level {
	if errors.Is(err, ErrCertificate) || errors.Is(err, ErrUnproven) || errors.Is(err, errTLS) && !isClosedByPeer(err) {
		return hclog.Warn
	}
	return hclog.Debug
}
