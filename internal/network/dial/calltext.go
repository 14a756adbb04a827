package dial

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// CallFailure is what gRPC says about a call that has failed below the API. gRPC keeps no error of a
// dial or a handshake, only its text, so this file is the one place that knows gRPC's and TLS's wording.
type CallFailure struct {
	// Text is the message without gRPC's wrappings.
	Text string
	// UnknownService is the service that the server does not have, or "".
	UnknownService string

	TimedOut    bool // the text is that of a deadline
	Interrupted bool // the stream was reset
	// NeverConnected is true if no connection was established. One that was lost later counts only if
	// TLS has ended it.
	NeverConnected bool
	// HungUp is true if the server has closed the connection, and NoPreface if it did so before it
	// spoke HTTP/2.
	HungUp, NoPreface bool
	// BeforeOwnCertificate is true if the call failed before the client could present a certificate.
	BeforeOwnCertificate bool
	// These say what the client has against the server's side of the handshake.
	NotTLS, WrongName, UnknownAuthority bool
	// Alert is true for any TLS alert of the server. WantsCertificate and InternalAlert are two of them.
	Alert, WantsCertificate, InternalAlert bool
}

var (
	// statusPrefix matches the prefix that gRPC adds when it formats a status as an error text.
	statusPrefix = regexp.MustCompile(`rpc error: code = \w+ desc = `)
	// failedDial matches gRPC's wrapping of a failed dial, which repeats the address. The submatch is the cause.
	failedDial = regexp.MustCompile(`^connection error: desc = "transport: Error while dialing: dial \w+ \S+: connect: ([^"]+)"$`)
	// noPreface matches gRPC's error for a server that closes a connection before it has sent the HTTP/2 preface.
	noPreface      = regexp.MustCompile(`^connection error: desc = "error reading server preface: (?:(?:unexpected )?EOF|.*connection reset by peer)"$`)
	unknownService = regexp.MustCompile(`^unknown service (\S+)$`)
)

// refusals are the codes that gRPC never gives itself. Their text is the API's, and may quote the user.
var refusals = []codes.Code{codes.InvalidArgument, codes.NotFound, codes.AlreadyExists, codes.FailedPrecondition}

// ReadCallFailure reads the error of a gRPC call.
func ReadCallFailure(err error) CallFailure {
	answer := status.Convert(err)
	if slices.Contains(refusals, answer.Code()) {
		return CallFailure{Text: answer.Message()}
	}
	text := statusPrefix.ReplaceAllString(answer.Message(), "")
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
	}
	f := CallFailure{
		Text:     noPreface.ReplaceAllString(failedDial.ReplaceAllString(text, "$1"), "the server closed the connection"),
		TimedOut: has(context.DeadlineExceeded.Error()), Interrupted: has("RST_STREAM"),
		NeverConnected: (has("connection error: ") || strings.HasPrefix(text, "write tcp ") || strings.HasPrefix(text, "read tcp ")) &&
			(!has("error reading from server") || has("tls: ")),
		HungUp:               has("server preface", "EOF", "connection reset by peer", "broken pipe", "certificate required"),
		NoPreface:            has("server preface"),
		BeforeOwnCertificate: has("while dialing", "x509: "),
		NotTLS:               has("does not look like a TLS handshake", "handshake failed: EOF"),
		WrongName:            has("certificate is valid for", "not valid for any names", "any IP SANs"),
		UnknownAuthority:     has("unknown authority"),
		Alert:                has("remote error"), WantsCertificate: has("certificate required"), InternalAlert: has("tls: internal error"),
	}
	if match := unknownService.FindStringSubmatch(text); match != nil {
		f.UnknownService = match[1]
	}
	return f
}
