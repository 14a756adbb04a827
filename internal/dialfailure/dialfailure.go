package dialfailure

import (
	"fmt"
	"strings"
)

// Kind is a way in which a dial fails. Its text is stored, so newer versions must still know it.
type Kind string

// The kinds of failure.
const (
	Unknown  Kind = ""
	NoAnswer Kind = "nothing answers at this address"
	Refused  Kind = "the port answers, but the connection is refused"
)

var advice = map[Kind]string{
	NoAnswer: "check the firewall and the external_endpoint",
	Refused:  "check the certificates and credentials",
}

// Message returns the message of a link, with the node's own words. Lists, events and the log show
// nothing else, so it has a short remedy too.
func (k Kind) Message(nodeError string) string {
	return fmt.Sprintf("%s: %s (the node says: %s)", k, advice[k], nodeError)
}

// In returns the kind of failure that a link's message names. The message of a link that is dialled
// again quotes that of its last failure.
func In(message string) Kind {
	for _, kind := range []Kind{NoAnswer, Refused} {
		if strings.Contains(message, string(kind)) {
			return kind
		}
	}
	return Unknown
}
