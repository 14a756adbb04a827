package keyring

import (
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Validity says what has become of the secret with which a node has registered (protocol A13).
type Validity int

const (
	// Unknown means that the node has proved no secret, or that this replica cannot decrypt the group's.
	Unknown Validity = iota
	// Current means that it is the group's secret.
	Current
	// Old means that the group has a newer secret, and this one is still accepted.
	Old
	// Revoked means that the group no longer has it.
	Revoked
)

// Validity returns the validity of the secret with a fingerprint, for a group in the state. It is
// Unknown unless nodes register with shared secrets.
func (k Keyring) Validity(view *fsm.View, group, fingerprint string, now time.Time) Validity {
	if fingerprint == "" || view.Fleet().GetRegistrationAuth() != fsm.SharedSecret {
		return Unknown
	}
	secret, exists := view.Secret(group)
	if !exists {
		return Revoked
	}
	return k.ValidityUnder(secret.Proto(), fingerprint, now)
}

// ValidityOf returns the validity of the secret of a node's present or last session.
func (k Keyring) ValidityOf(view *fsm.View, node *fsm.Node, now time.Time) Validity {
	return k.Validity(view, node.Group, fsm.SecretFingerprint(node.Credential()), now)
}

// ValidityUnder returns the validity of the secret with a fingerprint, if its group has the stored secret.
func (k Keyring) ValidityUnder(stored *slimcppb.GroupSecret, fingerprint string, now time.Time) Validity {
	switch current := k.Fingerprint(stored); {
	case fingerprint == "" || current == "":
		return Unknown
	case fingerprint == current:
		return Current
	case !HasValidOld(stored, now):
		return Revoked
	}
	switch k.Fingerprint(stored.GetOld()) {
	case "":
		return Unknown
	case fingerprint:
		return Old
	}
	return Revoked
}

// HasValidOld reports whether a stored secret has an old one that has not expired.
func HasValidOld(stored *slimcppb.GroupSecret, now time.Time) bool {
	until := stored.GetOld().GetUntilUnixNanos()
	return stored.GetOld() != nil && (until == 0 || now.UnixNano() < until)
}

// Fingerprint returns the fingerprint of a stored secret, or "" if this replica cannot decrypt it.
func (k Keyring) Fingerprint(stored *slimcppb.GroupSecret) string {
	value, err := k.Decrypt(stored)
	if err != nil {
		return ""
	}
	return auth.Fingerprint(value)
}
