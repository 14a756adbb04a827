package note

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const maxTenantBytes, maxExampleBytes = 256, 256

// boundedRefusals returns a sorted copy of the guard's counters, without duplicates and with each text
// cut to one short line. If that would exceed maxBytes, counters with recent refusals are kept first.
func boundedRefusals(given []*slimcppb.GuardRefusals, maxBytes int) []*slimcppb.GuardRefusals {
	var recent, older []*slimcppb.GuardRefusals
	for _, r := range given {
		copied := &slimcppb.GuardRefusals{
			Tenant: oneLine(r.GetTenant(), maxTenantBytes), Reason: r.GetReason(), Enforced: r.GetEnforced(),
			Count: r.GetCount(), Example: oneLine(r.GetExample(), maxExampleBytes),
		}
		if r.GetExample() != "" {
			recent = append(recent, copied)
		} else {
			older = append(older, copied)
		}
	}
	all := slices.DeleteFunc(append(recent, older...), func(r *slimcppb.GuardRefusals) bool {
		maxBytes -= proto.Size(r) + fieldOverhead
		return maxBytes < 0
	})
	slices.SortStableFunc(all, CompareRefusals)
	return slices.CompactFunc(all, func(a, b *slimcppb.GuardRefusals) bool { return CompareRefusals(a, b) == 0 })
}

// CompareRefusals orders the guard's counters of refused messages by tenant, reason and guard mode.
func CompareRefusals(a, b *slimcppb.GuardRefusals) int {
	return cmp.Or(cmp.Compare(a.GetTenant(), b.GetTenant()), cmp.Compare(a.GetReason(), b.GetReason()), cmp.Compare(GuardModeOf(a), GuardModeOf(b)))
}

// GuardModeOf returns the guard mode under which refusals were counted, as the fleet configuration spells it.
func GuardModeOf(refusals *slimcppb.GuardRefusals) string {
	if refusals.GetEnforced() {
		return "enforce"
	}
	return "report"
}
