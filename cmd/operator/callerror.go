package operator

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

// callError is a call that the control plane refused or did not answer.
type callError struct {
	action string
	asked  endpoint
	// passed are the ones that were asked before.
	passed []passedOver
	// limit is how long the call was given.
	limit      time.Duration
	vocabulary vocabulary
	cause      error
}

// newCallError says what was attempted, and with whom. What failed on this side, as
// a file, is not the control plane's.
func (t *tree) newCallError(action string, servers *servers, cause error) error {
	if errors.Is(cause, context.DeadlineExceeded) || errors.Is(cause, context.Canceled) {
		cause = status.FromContextError(cause).Err()
	}
	if _, ok := status.FromError(cause); !ok {
		return fmt.Errorf("%s: %w", action, cause)
	}
	return &callError{
		action: action, asked: servers.asked(), passed: servers.passed, limit: servers.limit,
		vocabulary: t.vocabulary, cause: cause,
	}
}

func (e *callError) Error() string {
	text := e.action
	for _, passed := range e.passed {
		before := *e
		before.asked, before.cause = passed.asked, passed.cause
		text += before.outcome() + ","
	}
	text += e.outcome()
	if code := status.Code(e.cause); code == codes.Unavailable || code == codes.DeadlineExceeded {
		text += e.asked.endedCertificate()
	}
	return text
}

// outcome says what came of asking one control plane.
func (e *callError) outcome() string {
	text := fmt.Sprintf(" at %s: %s", e.asked.Address, e.reason())
	if hint := e.hint(); hint != "" {
		text += " (" + hint + ")"
	}
	return text
}

func (e *callError) Unwrap() error { return e.cause }

// statusPrefix is what gRPC puts before a status that became a text.
var statusPrefix = regexp.MustCompile(`rpc error: code = \w+ desc = `)

// failedDial matches gRPC's wrapping of a failed dial, which repeats the address. Its group is the cause.
var failedDial = regexp.MustCompile(`^connection error: desc = "transport: Error while dialing: dial \w+ \S+: connect: ([^"]+)"$`)

// noPreface matches gRPC's words for a server that ends a connection before it has said anything in HTTP/2.
var noPreface = regexp.MustCompile(`^connection error: desc = "error reading server preface: (?:(?:unexpected )?EOF|.*connection reset by peer)"$`)

// reason is the status, with its code as documentation and logs name it, in
// capitals. The words of gRPC's own about time and streams say nothing to people:
// the end of our time has many of them, depending on which side noticed it first.
func (e *callError) reason() string {
	answer := status.Convert(e.cause)
	text := statusPrefix.ReplaceAllString(answer.Message(), "")
	text = failedDial.ReplaceAllString(text, "$1")
	text = noPreface.ReplaceAllString(text, "the server closed the connection")
	reset := strings.Contains(text, "RST_STREAM")
	if answer.Code() == codes.DeadlineExceeded && (reset || strings.Contains(text, context.DeadlineExceeded.Error())) {
		return "no answer within " + limitText(e.limit)
	}
	if reset {
		text = "the call was interrupted"
	}
	return code.Code(answer.Code()).String() + ": " + e.vocabulary.say(text)
}

// hint says what to do about it, "" if there is nothing to say.
func (e *callError) hint() string {
	answer := status.Convert(e.cause)
	switch answer.Code() {
	case codes.Unauthenticated, codes.PermissionDenied:
		if strings.Contains(answer.Message(), "requires the role") {
			return "" // it says what to do
		}
		return e.vocabulary.credentialsHint
	case codes.Unimplemented:
		if text := answer.Message(); strings.Contains(text, "unknown service slimcp.v1.") && !strings.Contains(text, "ClusterService") && !strings.Contains(text, "MonitorService") {
			return "that replica is older than this command, or this is not its northbound port"
		}
		if strings.Contains(answer.Message(), "unknown service") {
			return "that is not the northbound port of a slim-cp"
		}
	case codes.Unavailable:
		if atTheBeginning(answer.Message()) {
			return e.asked.connectionHint(answer.Message(), e.vocabulary)
		}
	}
	return ""
}

// atTheBeginning reports whether gRPC says of a connection, in one of its forms, that
// it was not made: a connection that was lost later is not about security, unless TLS
// itself says so.
func atTheBeginning(problem string) bool {
	if strings.Contains(problem, "error reading from server") && !strings.Contains(problem, "tls: ") {
		return false
	}
	return strings.Contains(problem, "connection error: ") ||
		strings.HasPrefix(problem, "write tcp ") || strings.HasPrefix(problem, "read tcp ")
}

// connectionHint says why a connection may have failed at its beginning. A server
// that wants TLS, or a certificate, tells a client so in no other way than by hanging
// up.
func (e endpoint) connectionHint(problem string, v vocabulary) string {
	hungUp := containsAny(problem, "server preface", "EOF", "connection reset by peer", "broken pipe", "certificate required")
	own, now := e.certificate(), time.Now()
	switch {
	case e.TLS == nil && hungUp:
		return "the server may want TLS: " + v.tlsHint + "; or this is not its northbound port"
	case e.TLS == nil:
		return ""
	case own != nil && now.After(own.NotAfter) && !containsAny(problem, "while dialing", "x509: "): // Those fail before it is shown.
		return "" // The error ends with that certificate.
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

// limitText writes whole minutes without seconds.
func limitText(limit time.Duration) string {
	if limit >= time.Minute && limit%time.Minute == 0 {
		return fmt.Sprintf("%dm", limit/time.Minute)
	}
	return limit.String()
}
