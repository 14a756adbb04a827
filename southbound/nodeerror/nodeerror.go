package nodeerror

import "strings"

// Kind is what a node's error means.
type Kind int

const (
	// Other is no error, or a text that is not known. A new release of the nodes thus still gets its links.
	Other Kind = iota
	// Unreachable means that TCP or TLS has failed. A node has one text for all such failures.
	Unreachable
	// Refused means that TCP and TLS have succeeded, and the call over them has failed.
	Refused
	// NoConnection means that the node has no connection with the link's id.
	NoConnection
)

// KindOf returns the meaning of a node's error.
func KindOf(text string) Kind {
	lower := strings.ToLower(text)
	has := func(words string) bool { return strings.Contains(lower, words) }
	switch {
	case has("configuration error"):
		return Unreachable
	case has("subscription"): // An error about a subscription implies that the connection exists.
	case has("no such connection"), has("connection") && has("not found"): // The texts differ by release and command.
		return NoConnection
	}
	if has("grpc error") {
		return Refused
	}
	return Other
}
