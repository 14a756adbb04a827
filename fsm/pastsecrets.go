package fsm

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// keptPastSecrets is how many past secrets the state is sure to remember.
	keptPastSecrets = 10_000
	// maxPastSecrets is the most that it holds. Dropping some visits all, so it waits for this many.
	maxPastSecrets = keptPastSecrets + 1_000
)

// pastSecret is a secret that a group has had.
type pastSecret struct {
	group, digest string
	// isSuspended is true if the group has lost the secret without a wish to end it.
	isSuspended bool
	// age orders the records from the oldest on. Only that order is stored.
	age uint64
}

// pastSecrets holds the last record of each past secret of each group. Its cost for a change is that of a lookup.
type pastSecrets struct {
	byGroup, byDigest table[pastSecret]
	nextAge           uint64
}

// newPastSecrets returns a set of the records in a list, which begins with the oldest.
func newPastSecrets(list []*slimcppb.PastSecret) pastSecrets {
	p := pastSecrets{
		byGroup: newTable(func(a, b pastSecret) bool {
			return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.digest, b.digest)) < 0
		}),
		byDigest: newTable(func(a, b pastSecret) bool {
			return cmp.Or(strings.Compare(a.digest, b.digest), strings.Compare(a.group, b.group)) < 0
		}),
	}
	for _, past := range list {
		p.add(past.GetGroup(), string(past.GetDigest()), past.GetSuspended())
	}
	return p
}

func (p *pastSecrets) copy() pastSecrets {
	return pastSecrets{copyOf(p.byGroup), copyOf(p.byDigest), p.nextAge}
}

// add records a secret as the newest.
func (p *pastSecrets) add(group, digest string, isSuspended bool) {
	p.nextAge++
	p.set(pastSecret{group: group, digest: digest, isSuspended: isSuspended, age: p.nextAge})
}

func (p *pastSecrets) set(past pastSecret) {
	p.byGroup.set(past)
	p.byDigest.set(past)
}

func (p *pastSecrets) delete(past pastSecret) {
	p.byGroup.delete(past)
	p.byDigest.delete(past)
}

func (p *pastSecrets) ofGroup(group string) iter.Seq[pastSecret] {
	return func(yield func(pastSecret) bool) {
		ascend(p.byGroup, pastSecret{group: group}, func(past pastSecret) bool { return past.group == group && yield(past) })
	}
}

func (p *pastSecrets) withDigest(digest string) iter.Seq[pastSecret] {
	return func(yield func(pastSecret) bool) {
		ascend(p.byDigest, pastSecret{digest: digest}, func(past pastSecret) bool { return past.digest == digest && yield(past) })
	}
}

func (p *pastSecrets) oldestFirst() []pastSecret {
	return slices.SortedFunc(scan(p.byGroup), func(a, b pastSecret) int { return cmp.Compare(a.age, b.age) })
}

// list returns the records as a snapshot has them.
func (p *pastSecrets) list() (list []*slimcppb.PastSecret) {
	for _, past := range p.oldestFirst() {
		list = append(list, &slimcppb.PastSecret{Group: past.group, Digest: []byte(past.digest), Suspended: past.isSuspended})
	}
	return list
}

// bound drops all but keptPastSecrets records once there are too many. It drops the oldest of the groups that
// have the most, so a group that changes its secret every hour does not push out the one stolen secret of another.
func (p *pastSecrets) bound() {
	if p.byGroup.len() <= maxPastSecrets {
		return
	}
	type ranked struct {
		pastSecret
		newerOfGroup int
	}
	var all []ranked
	counts := map[string]int{}
	for _, past := range slices.Backward(p.oldestFirst()) {
		all = append(all, ranked{past, counts[past.group]})
		counts[past.group]++
	}
	slices.SortStableFunc(all, func(a, b ranked) int { return cmp.Compare(a.newerOfGroup, b.newerOfGroup) })
	for _, dropped := range all[keptPastSecrets:] {
		p.delete(dropped.pastSecret)
	}
}
