package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/network/dial"
)

// callError is the error of a call that the control plane refused or did not answer.
type callError struct {
	action string
	server Endpoint
	// skipped are the servers that were tried first and were unavailable.
	skipped []skippedServer
	// timeout is how long the call was allowed to take.
	timeout time.Duration
	program Program
	cause   error
}

// newCallError wraps cause with the attempted action and the servers that were tried. A local failure,
// such as a file error, is wrapped with the action only.
func (c *Client) newCallError(action string, servers *serverPool, cause error) error {
	if errors.Is(cause, context.DeadlineExceeded) || errors.Is(cause, context.Canceled) {
		cause = status.FromContextError(cause).Err()
	}
	if _, ok := status.FromError(cause); !ok {
		return fmt.Errorf("%s: %w", action, cause)
	}
	return &callError{
		action: action, server: servers.current(), skipped: servers.skipped, timeout: servers.timeout,
		program: c.program, cause: cause,
	}
}

func (e *callError) Error() string {
	text := e.action
	for _, passed := range e.skipped {
		if errors.Is(passed.cause, ErrNoCheck) && status.Code(e.cause) != codes.Unavailable { // The last answer says all.
			continue
		}
		before := *e
		before.server, before.cause = passed.server, passed.cause
		text += before.outcome() + ","
	}
	text += e.outcome()
	if code := status.Code(e.cause); code == codes.Unavailable || code == codes.DeadlineExceeded {
		text += e.server.ExpiredCertificateNote()
	}
	return text
}

// outcome describes the result at one server: its address, the reason and a hint.
func (e *callError) outcome() string {
	text := fmt.Sprintf(" at %s: %s", e.server.Address, e.reason())
	if hint := e.hint(); hint != "" {
		text += " (" + hint + ")"
	}
	return text
}

func (e *callError) Unwrap() error { return e.cause }

// reason formats the gRPC status, with its code in capitals as in documentation and logs. It replaces
// gRPC's own messages about deadlines and streams, which mean nothing to users: a timeout has many such
// messages, depending on which side noticed it first.
func (e *callError) reason() string {
	answer, failure := status.Code(e.cause), dial.ReadCallFailure(e.cause)
	switch {
	case answer == codes.DeadlineExceeded && (failure.Interrupted || failure.TimedOut):
		return "no answer within " + timeoutText(e.timeout)
	case (answer == codes.Unavailable || answer == codes.Internal || answer == codes.Canceled) && failure.Interrupted:
		failure.Text = "the call was interrupted"
	}
	return code.Code(answer).String() + ": " + failure.Text
}

// FailureReason describes the gRPC error of a call that was allowed to take timeout, without any hint.
func FailureReason(cause error, timeout time.Duration) string {
	return (&callError{timeout: timeout, cause: cause}).reason()
}

// hint returns advice on how to fix the error, or "" if there is none.
func (e *callError) hint() string {
	answer, failure := status.Code(e.cause), dial.ReadCallFailure(e.cause)
	switch {
	case answer == codes.Unauthenticated: // A replica that denies a caller says what to do.
		return e.program.credentialsHint
	case answer == codes.Unavailable && failure.NeverConnected:
		return e.server.connectionHint(failure, e.program)
	case answer != codes.Unimplemented || failure.UnknownService == "":
		return ""
	}
	return "that is not the northbound port of a slim-cp, or that replica is older than this command"
}

// connectionHint guesses why a connection could not be established. A server that requires TLS or a
// client certificate signals that only by closing the connection.
func (e Endpoint) connectionHint(failure dial.CallFailure, program Program) string {
	own, now := e.firstExpiringCertificate(), time.Now()
	switch {
	case e.deniedLocalSocket:
		return "use a context with your credentials, or sudo for " + LocalSocket
	case e.deadLocalSocket && !failure.HungUp:
		return "this machine's replica is not running: nothing listens at " + LocalSocket
	case e.TLS == nil && failure.HungUp:
		return "the server may want TLS: " + program.tlsHint + "; or this is not its northbound port"
	case e.TLS == nil:
		return e.machineHint()
	case own != nil && now.After(own.NotAfter) && !failure.BeforeOwnCertificate:
		return "" // callError.Error already mentions the expired certificate.
	case failure.NotTLS:
		return "the server may not speak TLS: ask http://" + e.Address
	case failure.WrongName:
		return fmt.Sprintf("--%s names what the certificate has to hold, if that is not the host", ServerNameFlag)
	case failure.UnknownAuthority:
		return fmt.Sprintf("--%s names the file with the CA to trust", CAFileFlag)
	case failure.HungUp && len(e.TLS.Certificates) == 0:
		return fmt.Sprintf("the server may want a client certificate: see --%s and --%s", CertFileFlag, KeyFileFlag)
	case own != nil && now.Before(own.NotBefore) && (failure.HungUp || failure.Alert):
		return fmt.Sprintf("your client certificate is not valid before %s: check the clocks", own.NotBefore.UTC().Format(time.RFC1123))
	case own != nil && (failure.HungUp || failure.Alert):
		return "the server may not accept your client certificate: its log says why"
	}
	return ""
}

// timeoutText formats a duration, and omits the seconds of whole minutes.
func timeoutText(limit time.Duration) string {
	if limit >= time.Minute && limit%time.Minute == 0 {
		return fmt.Sprintf("%dm", limit/time.Minute)
	}
	return limit.String()
}
