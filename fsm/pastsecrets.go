package fsm

import (
	"cmp"
	"slices"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// keptPastSecrets is how many past secrets the state is sure to remember.
	keptPastSecrets = 10_000
	// maxPastSecrets is the most that it holds. Dropping some sorts all, so it waits for this many.
	maxPastSecrets = keptPastSecrets + 1_000
)

// pastSecret is a secret that a group has had.
type pastSecret struct {
	digest string
	// isSuspended is true if the group has lost the secret without a wish to end it.
	isSuspended bool
	// number orders the records of all groups, from the oldest on. Only that order is stored.
	number uint64
}

// groupPast has the past secrets of one group, the oldest first. It never changes once it is in the table.
type groupPast struct {
	group   string
	secrets []pastSecret
}

// pastSecrets holds the last record of each past secret of each group. A change copies only its group's records.
type pastSecrets struct {
	groups     table[*groupPast]
	count      int
	lastNumber uint64
}

// newPastSecrets returns a set of the records in a list, which begins with the oldest.
func newPastSecrets(list []*slimcppb.PastSecret) pastSecrets {
	p := pastSecrets{groups: newTable(func(a, b *groupPast) bool { return a.group < b.group })}
	type key struct{ group, digest string }
	seen, byGroup := map[key]bool{}, map[string][]pastSecret{}
	for number, past := range slices.Backward(list) {
		if k := (key{past.GetGroup(), string(past.GetDigest())}); !seen[k] {
			seen[k], byGroup[k.group] = true, append(byGroup[k.group], pastSecret{k.digest, past.GetSuspended(), uint64(number)})
		}
	}
	for group, secrets := range byGroup { // any order: each group has its own record
		slices.Reverse(secrets)
		p.set(group, secrets)
	}
	p.lastNumber = uint64(len(list))
	return p
}

func (p *pastSecrets) copy() pastSecrets { return pastSecrets{copyOf(p.groups), p.count, p.lastNumber} }

// of returns the records of a group. The caller must not change them.
func (p *pastSecrets) of(group string) []pastSecret {
	if past, ok := p.groups.get(&groupPast{group: group}); ok {
		return past.secrets
	}
	return nil
}

// set replaces the records of a group.
func (p *pastSecrets) set(group string, secrets []pastSecret) {
	p.count += len(secrets) - len(p.of(group))
	setOrDelete(len(secrets) > 0, p.groups, &groupPast{group, secrets})
}

// withNewest returns a group's records with one for a secret as the newest of all. It reuses secrets.
func (p *pastSecrets) withNewest(secrets []pastSecret, digest string, isSuspended bool) []pastSecret {
	p.lastNumber++
	return append(withoutDigest(secrets, digest), pastSecret{digest, isSuspended, p.lastNumber})
}

func withoutDigest(secrets []pastSecret, digest string) []pastSecret {
	return slices.DeleteFunc(secrets, func(past pastSecret) bool { return past.digest == digest })
}

// hasEnded reports whether the records have one of the digests, and not only as a suspended secret.
func hasEnded(secrets []pastSecret, digests ...string) bool {
	return slices.ContainsFunc(secrets, func(past pastSecret) bool { return !past.isSuspended && slices.Contains(digests, past.digest) })
}

// hasEndedInAnyGroup is hasEnded for the records of all groups.
func (p *pastSecrets) hasEndedInAnyGroup(digests []string) bool {
	for past := range scan(p.groups) {
		if hasEnded(past.secrets, digests...) {
			return true
		}
	}
	return false
}

// rankedSecret is a record with its group, and the number of newer records that the group has.
type rankedSecret struct {
	pastSecret
	group        string
	newerOfGroup int
}

func (p *pastSecrets) ranked() (all []rankedSecret) {
	for past := range scan(p.groups) {
		for i, secret := range past.secrets {
			all = append(all, rankedSecret{secret, past.group, len(past.secrets) - 1 - i})
		}
	}
	return all
}

// list returns the records as a snapshot has them, the oldest first.
func (p *pastSecrets) list() []*slimcppb.PastSecret { return listOf(p.ranked()) }

func listOf(all []rankedSecret) (list []*slimcppb.PastSecret) {
	slices.SortFunc(all, func(a, b rankedSecret) int { return cmp.Compare(a.number, b.number) })
	for _, past := range all {
		list = append(list, &slimcppb.PastSecret{Group: past.group, Digest: []byte(past.digest), Suspended: past.isSuspended})
	}
	return list
}

// bound drops all but keptPastSecrets records once there are too many. It drops the oldest of the groups that
// have the most, so a group that changes its secret every hour does not push out the one stolen secret of another.
func (p *pastSecrets) bound() {
	if p.count <= maxPastSecrets {
		return
	}
	all := p.ranked()
	slices.SortFunc(all, func(a, b rankedSecret) int {
		return cmp.Or(cmp.Compare(a.newerOfGroup, b.newerOfGroup), cmp.Compare(b.number, a.number))
	})
	*p = newPastSecrets(listOf(all[:keptPastSecrets]))
}
