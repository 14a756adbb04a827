package fsm

import (
	"fmt"
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file decides what a new fleet configuration does to the groups' secrets (protocol A14). An entry
// that is as in the active configuration changes nothing. A new or changed entry becomes the group's secret,
// also in place of one that a command or an invitation has set.

// SameEntry reports whether two entries of fleet configurations have the same secret and the same old secret.
func SameEntry(a, b *slimcppb.GroupSecret) bool {
	return SameSecret(a, b) && SameSecret(a.GetOld(), b.GetOld())
}

func entriesByGroup(fleet *slimcppb.FleetConfig) map[string]*slimcppb.GroupSecret {
	entries := map[string]*slimcppb.GroupSecret{}
	for _, secret := range fleet.GetSecrets() {
		entries[secret.GetGroup()] = secret
	}
	return entries
}

// secretChangesOf returns a change for each group whose entry a fleet configuration adds, changes or deletes.
func (t *tables) secretChangesOf(wanted *slimcppb.FleetConfig) (changes []secretChange) {
	before, after := entriesByGroup(t.fleet), entriesByGroup(wanted)
	for _, entry := range wanted.GetSecrets() {
		if group := entry.GetGroup(); !SameEntry(before[group], entry) {
			own := t.commandSecret(group)
			change := secretChange{group: group, before: groupSecrets{own, before[group]}, after: groupSecrets{ofFile: entry}}
			if !t.RemembersSecrets() {
				change.after.ofCommand = own
			}
			changes = append(changes, change)
		}
	}
	for _, entry := range t.fleet.GetSecrets() {
		if group := entry.GetGroup(); after[group] == nil {
			own := t.commandSecret(group)
			changes = append(changes, secretChange{
				group: group, before: groupSecrets{own, entry}, after: groupSecrets{ofCommand: own},
				suspends: authOf(wanted) != SharedSecret, // Such a configuration cannot have entries.
			})
		}
	}
	return changes
}

// SecretsUnder returns the secret that each group would have if a fleet configuration became active.
func (t *tables) SecretsUnder(wanted *slimcppb.FleetConfig) map[string]*slimcppb.GroupSecret {
	secrets := entriesByGroup(wanted)
	for secret := range scan(t.secrets) {
		secrets[secret.Group] = secret.Proto()
	}
	if wanted == t.fleet {
		return secrets
	}
	for _, change := range t.secretChangesOf(wanted) {
		if secret := change.after.effective(); secret != nil {
			secrets[change.group] = secret
		}
	}
	return secrets
}

// GroupsWithSecretEndedBy returns the groups of which a fleet configuration would end a secret that is
// valid at the time now.
func (t *tables) GroupsWithSecretEndedBy(wanted *slimcppb.FleetConfig, now time.Time) (groups []string) {
	for _, change := range t.secretChangesOf(wanted) {
		if !change.suspends && EndsSecret(change.before.effective(), change.after.effective(), now) {
			groups = append(groups, change.group)
		}
	}
	return groups
}

// CheckFileSecrets returns an error if a new or changed entry of a fleet configuration would bring an ended
// secret back, or would not take effect.
func (t *tables) CheckFileSecrets(wanted *slimcppb.FleetConfig, now time.Time) error {
	return t.checkSecretChanges(t.secretChangesOf(wanted), now)
}

func (t *tables) checkSecretChanges(changes []secretChange, now time.Time) error {
	if len(changes) == 0 {
		return nil
	}
	ended := t.endedSecretsAt(now)
	for _, change := range changes {
		if err := ended.checkEntry(change); err != nil {
			return err
		}
	}
	return nil
}

func (e endedSecrets) checkEntry(change secretChange) error {
	group, entry := change.group, change.after.ofFile
	if entry == nil {
		return nil
	}
	isHidden := func(secret *slimcppb.GroupSecret) bool {
		return !containsSecret(withOld(change.after.effective()), secret)
	}
	if !SameSecret(change.after.effective(), entry) || slices.ContainsFunc(withOld(entry), isHidden) {
		return fmt.Errorf(`%w: a command or an invitation has set the secret of group %s, and a file can replace that only after `+
			`"slim-cp cluster finalize-upgrade": until then, change it with "slim-cp group add"`, ErrInactiveSchema, group)
	}
	for _, secret := range withOld(entry) {
		if e.hasBeside(change.before, secret) {
			return fmt.Errorf(`%w that the file gives group %s, and whoever has it could return: `+
				`write a new secret there, or delete the entry; only "slim-cp group add --force" makes it valid again`, errEndedEntry, group)
		}
	}
	// A removal takes the group's entry out of the active configuration, so a file that still has it brings a new one.
	isNew := change.before.ofFile == nil && !SameSecret(change.before.ofCommand, entry)
	if isNew && e.mayHaveLostUnknownSecret(group) {
		return fmt.Errorf(`%w of group %s before an upgrade, and cannot tell it from the one in the file: delete the entry, `+
			`or give the group a new secret with "slim-cp group add", and write keep in the file`, errEndedEntry, group)
	}
	return nil
}

// errEndedEntry begins the sentences that refuse an entry.
var errEndedEntry = fmt.Errorf("the cluster has ended a secret%.0w", ErrSecretEnded)

// applySecretChanges lets the changed entries of a fleet configuration replace the secrets of commands.
func (a *applier) applySecretChanges(changes []secretChange) {
	for _, change := range changes {
		if change.after.ofCommand == nil {
			a.secrets.delete(&Secret{Group: change.group})
		}
	}
	a.recordSecretChanges(changes...)
}
