package fsm

import (
	"bytes"
	"slices"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file decides which secrets the groups have after a restore (protocol X3). The sites have the
// present secrets, and whoever has an older one was meant to be out, so the present ones stay.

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
		t.secrets.delete(&Secret{Group: group})
	}
	t.fleet.Secrets = slices.DeleteFunc(t.fleet.Secrets, func(secret *slimcppb.GroupSecret) bool { return slices.Contains(outdated, secret.GetGroup()) })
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
		if bytes.Equal(active.Value, merged.Value) {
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
