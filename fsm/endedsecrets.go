package fsm

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file remembers the secrets that groups have had, so that an ended one stays ended (protocol A14).

// SecretDigestBytes is the length of the hash by which the state recognises a secret.
const SecretDigestBytes = 16

// ErrSecretEnded is wrapped by the errors that refuse a secret which was removed or replaced, or has expired.
var ErrSecretEnded = errors.New("the secret has been ended")

// RemembersSecrets reports whether the active schema records ended secrets. Only then may a secret have a digest.
func (t *tables) RemembersSecrets() bool { return t.meta.ActiveSchema >= endedSecretSchema }

// digestsOf returns the hashes by which a stored secret is recognised, the better one first. The digest
// that a replica has added is the same under every encryption key. A secret from an older schema lacks it
// until the leader adds it, so the hash of the stored bytes counts too.
func digestsOf(secret *slimcppb.GroupSecret) []string {
	sum := sha256.Sum256(secret.GetSecret())
	if digest := secret.GetDigest(); len(digest) > 0 {
		return []string{string(digest), string(sum[:SecretDigestBytes])}
	}
	return []string{string(sum[:SecretDigestBytes])}
}

// bestDigestOf returns the first of digestsOf, and computes no hash that it does not need.
func bestDigestOf(secret *slimcppb.GroupSecret) string {
	if digest := secret.GetDigest(); len(digest) > 0 {
		return string(digest)
	}
	return digestsOf(secret)[0]
}

// SameSecret reports whether two stored secrets have the same value, or are both nil. It ignores their old secrets.
func SameSecret(a, b *slimcppb.GroupSecret) bool {
	if a == nil || b == nil {
		return a == b
	}
	return bytes.Equal(a.GetSecret(), b.GetSecret()) || len(a.GetDigest()) > 0 && bytes.Equal(a.GetDigest(), b.GetDigest())
}

// withOld returns a secret and its old secret, as far as they exist.
func withOld(secret *slimcppb.GroupSecret) (both []*slimcppb.GroupSecret) {
	for ; secret != nil; secret = secret.GetOld() {
		both = append(both, secret)
	}
	return both
}

func containsSecret(secrets []*slimcppb.GroupSecret, wanted *slimcppb.GroupSecret) bool {
	return slices.ContainsFunc(secrets, func(secret *slimcppb.GroupSecret) bool { return SameSecret(secret, wanted) })
}

// unexpired returns those of a secret and its old secret with which a node can register at the time now.
func unexpired(secret *slimcppb.GroupSecret, now time.Time) []*slimcppb.GroupSecret {
	return slices.DeleteFunc(withOld(secret), func(s *slimcppb.GroupSecret) bool {
		return s != secret && s.GetUntilUnixNanos() != 0 && s.GetUntilUnixNanos() <= now.UnixNano()
	})
}

// EndsSecret reports whether a secret that is valid at the time now ends if a group's stored secret
// changes from before to after. Either may be nil.
func EndsSecret(before, after *slimcppb.GroupSecret, now time.Time) bool {
	kept := unexpired(after, now)
	return slices.ContainsFunc(unexpired(before, now), func(secret *slimcppb.GroupSecret) bool { return !containsSecret(kept, secret) })
}

// groupSecrets are the two places in which a group can have a secret. Either may be nil.
type groupSecrets struct{ ofCommand, ofFile *slimcppb.GroupSecret }

// effective returns the secret that counts. That of a command hides that of the file.
func (s groupSecrets) effective() *slimcppb.GroupSecret { return cmp.Or(s.ofCommand, s.ofFile) }

// stored returns all secrets, also the hidden and the expired ones.
func (s groupSecrets) stored() []*slimcppb.GroupSecret {
	return append(withOld(s.ofCommand), withOld(s.ofFile)...)
}

func (t *tables) commandSecret(group string) *slimcppb.GroupSecret {
	if secret, ok := t.secrets.get(&Secret{Group: group}); ok {
		return secret.Proto()
	}
	return nil
}

func (t *tables) secretsOf(group string) groupSecrets {
	secrets := groupSecrets{ofCommand: t.commandSecret(group)}
	if at := slices.IndexFunc(t.fleet.GetSecrets(), func(s *slimcppb.GroupSecret) bool { return s.GetGroup() == group }); at >= 0 {
		secrets.ofFile = t.fleet.GetSecrets()[at]
	}
	return secrets
}

// endedSecrets answers which secrets have ended in a state, at one time.
type endedSecrets struct {
	*tables
	now time.Time
}

func (t *tables) endedSecretsAt(now time.Time) endedSecrets { return endedSecrets{t, now} }

// has reports whether a secret has ended for its group. It also has if it has ended for another group and
// is valid for none, since the machine that was locked out could return under this group's name.
func (e endedSecrets) has(secret *slimcppb.GroupSecret) bool {
	return e.hasBeside(e.secretsOf(secret.GetGroup()), secret)
}

// hasBeside is has for a caller that knows what the secret's group has stored.
func (e endedSecrets) hasBeside(own groupSecrets, secret *slimcppb.GroupSecret) bool {
	if containsSecret(own.stored(), secret) {
		return !containsSecret(unexpired(own.effective(), e.now), secret)
	}
	digests := digestsOf(secret)
	return hasEnded(e.pastSecrets.of(secret.GetGroup()), digests...) ||
		e.pastSecrets.hasEndedInAnyGroup(digests) && !e.isValidForAnyGroup(secret)
}

func (e endedSecrets) isValidForAnyGroup(wanted *slimcppb.GroupSecret) bool {
	for secret, ofFile := range e.Secrets() {
		isHidden := ofFile && e.HasAPISecret(secret.Group)
		if !isHidden && containsSecret(unexpired(secret.Proto(), e.now), wanted) {
			return true
		}
	}
	return false
}

// HasEnded reports whether a secret, in its stored form, has ended by the time now.
func (t *tables) HasEnded(secret *slimcppb.GroupSecret, now time.Time) bool {
	return t.endedSecretsAt(now).has(secret)
}

// HasEndedSecrets reports whether the state remembers an ended secret of a group.
func (t *tables) HasEndedSecrets(group string) bool {
	return slices.ContainsFunc(t.pastSecrets.of(group), func(past pastSecret) bool { return !past.isSuspended })
}

// unknownDigest stands for the secrets that a group may have lost before the state recorded them.
var unknownDigest = string(make([]byte, SecretDigestBytes))

// markUnknownSecrets records that each group which has ever been evicted may have lost a secret. It is for a
// state of an older schema, which does not tell a removal from an eviction.
func (t *tables) markUnknownSecrets() {
	for record := range scan(t.evictionCounts) {
		t.pastSecrets.set(record.group, t.pastSecrets.withNewest(slices.Clone(t.pastSecrets.of(record.group)), unknownDigest, false))
	}
	t.pastSecrets.bound()
}

// mayHaveLostUnknownSecret reports whether a group may have lost a secret of which the state has no digest.
func (t *tables) mayHaveLostUnknownSecret(group string) bool {
	eviction, _ := t.Eviction(group, "")
	return hasEnded(t.pastSecrets.of(group), unknownDigest) || eviction.UntilSecret && !t.HasEndedSecrets(group)
}

// CheckCommandSecret returns ErrSecretEnded if a command's secret has ended by the time now.
func (t *tables) CheckCommandSecret(secret *slimcppb.GroupSecret, now time.Time) error {
	if !t.RemembersSecrets() || !t.HasEnded(secret, now) {
		return nil
	}
	return fmt.Errorf("%w, and whoever has it could return as group %s: give a new secret, or --force to make this one valid again",
		ErrSecretEnded, secret.GetGroup())
}

// secretChange is what a command does to the secrets of one group.
type secretChange struct {
	group         string
	before, after groupSecrets
	// suspends is true if the group loses its secrets without a wish to end them.
	suspends bool
}

// recordSecretChanges remembers the secrets that groups have lost, and forgets those that they have again.
// A suspended secret ends with the next change of its group's secret.
func (t *tables) recordSecretChanges(changes ...secretChange) {
	if !t.RemembersSecrets() {
		return
	}
	for _, change := range changes {
		t.recordSecretChange(change)
	}
	t.pastSecrets.bound()
}

func (t *tables) recordSecretChange(c secretChange) {
	past, kept := slices.Clone(t.pastSecrets.of(c.group)), withOld(c.after.effective())
	for _, secret := range kept {
		past = withoutDigest(past, bestDigestOf(secret))
	}
	for i := range past {
		past[i].isSuspended = past[i].isSuspended && c.suspends
	}
	for _, secret := range c.before.stored() {
		if !containsSecret(kept, secret) {
			// Only a secret that is still valid can be suspended.
			isSuspended := c.suspends && containsSecret(unexpired(c.before.effective(), t.meta.Clock), secret)
			past = t.pastSecrets.withNewest(past, bestDigestOf(secret), isSuspended)
		}
	}
	t.pastSecrets.set(c.group, past)
}

func (v *validator) validatePastSecrets() {
	if n := v.pastSecrets.count; n > maxPastSecrets || n > 0 && !v.RemembersSecrets() {
		v.addProblem("there are %d past secrets, which a state of schema %d cannot have", n, v.meta.ActiveSchema)
	}
	for _, past := range v.pastSecrets.ranked() {
		v.validateGroupName(past.group, "a past secret")
		if len(past.digest) != SecretDigestBytes {
			v.addProblem("the digest of a past secret of group %q does not have %d bytes", past.group, SecretDigestBytes)
		}
	}
	for stored := range v.Secrets() {
		for _, secret := range withOld(stored.Proto()) {
			if n := len(secret.GetDigest()); n > 0 && (n != SecretDigestBytes || !v.RemembersSecrets()) {
				v.addProblem("a secret of group %q has a digest of %d bytes under schema %d", stored.Group, n, v.meta.ActiveSchema)
			}
		}
	}
}
