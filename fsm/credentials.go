package fsm

import "strings"

// Credential returns what the node has presented in the session that gets its commands, or else in its
// last one. See Session.Credential for the format.
func (n *Node) Credential() string {
	if session, connected := n.CommandSession(); connected {
		return session.Credential
	}
	return n.LastSession.Credential
}

// SecretFingerprint returns the fingerprint of the shared secret that a credential has proved, or "" if
// it has proved none.
func SecretFingerprint(credential string) string {
	_, fingerprint, _ := strings.Cut(credential, ":")
	return fingerprint
}
