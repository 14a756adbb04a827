package fsm

import (
	"bytes"
	"slices"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file decides which secrets the groups have after a restore (protocol X3). The sites have the
// present secrets, and whoever has an older one was meant to be out, so the present ones stay.

// dropEndedSecrets takes the secrets that have ended in the present state out of the snapshot t. A group
// that loses its secret so gets the present one, if it has one.
func (t *tables) dropEndedSecrets(present *View, options RestoreOptions) {
	ended := present.endedSecretsAt(laterTime(present.Clock(), options.Now))
	hasEnded := func(secret *slimcppb.GroupSecret) bool {
		if secret == nil || secret.GetKeyId() == redactedKeyID || !present.RemembersSecrets() {
			return false
		}
		// A snapshot of an older schema has no digests. importSecrets reports a secret that cannot be converted.
		if len(secret.GetDigest()) == 0 && present.pastSecrets.count > 0 && options.Secrets != nil {
			if converted, err := options.Secrets(present, secret); err == nil && ended.has(converted) {
				return true
			}
		}
		return ended.has(secret)
	}
	for _, group := range t.SecretGroups() {
		switch secret := t.secretsOf(group).effective(); {
		case hasEnded(secret):
			t.replaceSecrets(group, present.secretsOf(group).effective())
		case hasEnded(secret.GetOld()):
			secret.Old = nil
			if own, ok := t.secrets.get(&Secret{Group: group}); ok {
				own.Old = nil // No view shares the records of a file that has just been read.
			}
		}
	}
}

// replaceSecrets gives a group of the snapshot t only this secret, or none if it is nil.
func (t *tables) replaceSecrets(group string, secret *slimcppb.GroupSecret) {
	t.secrets.delete(&Secret{Group: group})
	t.fleet.Secrets = slices.DeleteFunc(t.fleet.Secrets, func(entry *slimcppb.GroupSecret) bool { return entry.GetGroup() == group })
	if secret != nil {
		t.secrets.set(secretFromProto(secret, t.meta.Index))
	}
}

// mergePastSecrets gives the merged snapshot t the past secrets of both states. A present secret that the
// restore takes away is only suspended, so that the restore of a wrong file can be undone.
func (t *tables) mergePastSecrets(present *View) {
	merged := *t
	merged.meta, merged.pastSecrets = present.meta, newPastSecrets(slices.Concat(t.pastSecrets.list(), present.pastSecrets.list()))
	if present.RemembersSecrets() && !t.RemembersSecrets() {
		merged.markUnknownSecrets()
	}
	var changes []secretChange
	for _, group := range append(withoutGroups(present.SecretGroups(), t.SecretGroups()), t.SecretGroups()...) {
		changes = append(changes, secretChange{group: group, before: present.secretsOf(group), after: t.secretsOf(group), suspends: true})
	}
	merged.recordSecretChanges(changes...)
	t.pastSecrets = merged.pastSecrets
}

// groupsKeepingSecret returns the groups whose present secret outlasts the restore of the snapshot t. A
// secret that may have come with the restore of a wrong file does so only if a node has proved it.
func (t *tables) groupsKeepingSecret(present *tables) []string {
	return slices.DeleteFunc(present.SecretGroups(), func(group string) bool {
		secret, _ := present.Secret(group)
		isDoubtful := t.ClusterID() != present.ClusterID() || max(t.meta.Index, secret.Index) <= present.meta.ForeignIndex
		return isDoubtful && !present.AnyMember(group, func(node *Node) bool { return SecretFingerprint(node.Credential()) != "" })
	})
}

// wasSecretRemoved reports whether a group's secret in the snapshot t was removed later. A removal evicts
// the group, and the count of evictions still shows that after "group allow".
func (t *tables) wasSecretRemoved(present *tables, group string) bool {
	if _, hasSecret := present.Secret(group); hasSecret {
		return false
	}
	wasEvicted := t.Evicted(group, "") || present.EvictionCount(group) > t.EvictionCount(group)
	return present.Evicted(group, "") || wasEvicted && t.ClusterID() == present.ClusterID()
}

// groupsWithUnknownSecret returns the groups that get their secret from the snapshot t, since the present
// state does not say what has become of it.
func (t *tables) groupsWithUnknownSecret(present *tables) []string {
	return slices.DeleteFunc(withoutGroups(t.SecretGroups(), t.groupsKeepingSecret(present)), func(group string) bool {
		return t.wasSecretRemoved(present, group)
	})
}

// mergeSecrets gives the snapshot t the secrets that the groups have after its restore, in the form in
// which this cluster stores them. It must run before the present evictions are copied.
func (t *tables) mergeSecrets(present *View, convert SecretImporter) error {
	kept := t.groupsKeepingSecret(&present.tables)
	isKept := func(group string) bool { _, found := slices.BinarySearch(kept, group); return found }
	outdated := withoutGroups(t.SecretGroups(), t.groupsWithUnknownSecret(&present.tables))
	for _, group := range outdated {
		t.replaceSecrets(group, nil)
	}
	if err := t.importSecrets(present, convert); err != nil {
		return err
	}
	for secret, ofFile := range present.Secrets() {
		switch {
		case !isKept(secret.Group):
		case !ofFile:
			t.secrets.set(&secret)
		case authOf(t.fleet) == SharedSecret: // No other configuration can have secrets.
			t.fleet.Secrets = append(t.fleet.Secrets, secret.Proto())
		}
	}
	slices.SortStableFunc(t.fleet.Secrets, func(a, b *slimcppb.GroupSecret) int { return strings.Compare(a.GetGroup(), b.GetGroup()) })
	return nil
}

// groupsWithOtherSecret returns the groups whose present secret differs from that of the merged snapshot t.
func (t *tables) groupsWithOtherSecret(present *View, convert SecretImporter) (groups []string) {
	for _, group := range present.SecretGroups() {
		active, _ := present.Secret(group)
		merged, _ := t.Secret(group)
		if SameSecret(active.Proto(), merged.Proto()) {
			continue
		}
		if convert != nil { // Equal secrets have equal ciphertexts only under the same key.
			if converted, err := convert(present, active.Proto()); err == nil && bytes.Equal(converted.GetSecret(), merged.Value) {
				continue
			}
		}
		groups = append(groups, group)
	}
	return groups
}
