package cli

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// callError is the error of a call that the control plane refused or did not answer.
type callError struct {
	action string
	server endpoint
	// skipped are the servers that were tried first and were unavailable.
	skipped []skippedServer
	// timeout is how long the call was allowed to take.
	timeout    time.Duration
	vocabulary vocabulary
	cause      error
}

// newCallError wraps cause with the attempted action and the servers that were tried. A local failure,
// such as a file error, is wrapped with the action only.
func (t *commandTree) newCallError(action string, servers *serverPool, cause error) error {
	if errors.Is(cause, context.DeadlineExceeded) || errors.Is(cause, context.Canceled) {
		cause = status.FromContextError(cause).Err()
	}
	if _, ok := status.FromError(cause); !ok {
		return fmt.Errorf("%s: %w", action, cause)
	}
	return &callError{
		action: action, server: servers.current(), skipped: servers.skipped, timeout: servers.timeout,
		vocabulary: t.vocabulary, cause: cause,
	}
}

func (e *callError) Error() string {
	text := e.action
	for _, passed := range e.skipped {
		before := *e
		before.server, before.cause = passed.server, passed.cause
		text += before.outcome() + ","
	}
	text += e.outcome()
	if code := status.Code(e.cause); code == codes.Unavailable || code == codes.DeadlineExceeded {
		text += e.server.expiredCertificateNote()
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

// statusPrefix matches the prefix that gRPC adds when it formats a status as an error text.
var statusPrefix = regexp.MustCompile(`rpc error: code = \w+ desc = `)

// failedDial matches gRPC's wrapping of a failed dial, which repeats the address. The submatch is the cause.
var failedDial = regexp.MustCompile(`^connection error: desc = "transport: Error while dialing: dial \w+ \S+: connect: ([^"]+)"$`)

// noPreface matches gRPC's error for a server that closes a connection before it has sent the HTTP/2 preface.
var noPreface = regexp.MustCompile(`^connection error: desc = "error reading server preface: (?:(?:unexpected )?EOF|.*connection reset by peer)"$`)

// reason formats the gRPC status, with its code in capitals as in documentation and logs. It replaces
// gRPC's own messages about deadlines and streams, which mean nothing to users: a timeout has many such
// messages, depending on which side noticed it first.
func (e *callError) reason() string {
	answer := status.Convert(e.cause)
	text := statusPrefix.ReplaceAllString(answer.Message(), "")
	text = failedDial.ReplaceAllString(text, "$1")
	text = noPreface.ReplaceAllString(text, "the server closed the connection")
	reset := strings.Contains(text, "RST_STREAM")
	if answer.Code() == codes.DeadlineExceeded && (reset || strings.Contains(text, context.DeadlineExceeded.Error())) {
		return "no answer within " + timeoutText(e.timeout)
	}
	if reset {
		text = "the call was interrupted"
	}
	return code.Code(answer.Code()).String() + ": " + e.vocabulary.translate(text)
}

// hint returns advice on how to fix the error, or "" if there is none.
func (e *callError) hint() string {
	answer := status.Convert(e.cause)
	switch answer.Code() {
	case codes.Unauthenticated: // A replica that denies a caller says what to do.
		return e.vocabulary.credentialsHint
	case codes.Unimplemented:
		if text := answer.Message(); strings.Contains(text, "unknown service slimcp.v1.") && !strings.Contains(text, "ClusterService") && !strings.Contains(text, "MonitorService") {
			return "that replica is older than this command, or this is not its northbound port"
		}
		if strings.Contains(answer.Message(), "unknown service") {
			return "that is not the northbound port of a slim-cp"
		}
	case codes.Unavailable:
		if isConnectFailure(answer.Message()) {
			return e.server.connectionHint(answer.Message(), e.vocabulary)
		}
	}
	return ""
}

// isConnectFailure reports whether a gRPC error message means that the connection was never
// established. A connection that was lost later does not suggest a wrong security setting, so it counts
// as a connect failure only if the error comes from TLS.
func isConnectFailure(problem string) bool {
	if strings.Contains(problem, "error reading from server") && !strings.Contains(problem, "tls: ") {
		return false
	}
	return strings.Contains(problem, "connection error: ") ||
		strings.HasPrefix(problem, "write tcp ") || strings.HasPrefix(problem, "read tcp ")
}

// connectionHint guesses why a connection could not be established. A server that requires TLS or a
// client certificate signals that only by closing the connection.
func (e endpoint) connectionHint(problem string, v vocabulary) string {
	hungUp := containsAny(problem, "server preface", "EOF", "connection reset by peer", "broken pipe", "certificate required")
	own, now := e.firstExpiringCertificate(), time.Now()
	switch {
	case e.TLS == nil && hungUp:
		return "the server may want TLS: " + v.tlsHint + "; or this is not its northbound port"
	case e.TLS == nil:
		return ""
	case own != nil && now.After(own.NotAfter) && !containsAny(problem, "while dialing", "x509: "): // Dial and x509 errors occur before the client presents its certificate.
		return "" // callError.Error already mentions the expired certificate.
	case containsAny(problem, "first record does not look like a TLS handshake", "handshake failed: EOF"):
		return "the server may not speak TLS: ask http://" + e.Address
	case containsAny(problem, "certificate is valid for", "not valid for any names", "any IP SANs"):
		return fmt.Sprintf("--%s names what the certificate has to hold, if that is not the host", serverNameFlag)
	case strings.Contains(problem, "unknown authority"):
		return fmt.Sprintf("--%s names the file with the CA to trust", caFileFlag)
	case hungUp && len(e.TLS.Certificates) == 0:
		return fmt.Sprintf("the server may want a client certificate: see --%s and --%s", certFileFlag, keyFileFlag)
	case own != nil && now.Before(own.NotBefore) && (hungUp || strings.Contains(problem, "remote error")):
		return fmt.Sprintf("your client certificate is not valid before %s: check the clocks", own.NotBefore.UTC().Format(time.RFC1123))
	case own != nil && (hungUp || strings.Contains(problem, "remote error")):
		return "the server may not accept your client certificate: its log says why"
	}
	return ""
}

func containsAny(text string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}

// timeoutText formats a duration, and omits the seconds of whole minutes.
func timeoutText(limit time.Duration) string {
	if limit >= time.Minute && limit%time.Minute == 0 {
		return fmt.Sprintf("%dm", limit/time.Minute)
	}
	return limit.String()
}
