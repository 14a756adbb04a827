package northbound

import (
	"context"
)

// terms are the words for a group in the few texts that upstream's control plane has too. All other
// texts say "group".
type terms struct {
	group string
	// name, a, b and both are the arguments that name groups.
	name, a, b, both string
}

// termsOf returns this product's terms for a call of slim-cp. Any other caller of upstream's API gets
// the names of that API's fields.
func termsOf(ctx context.Context) terms {
	if isOwnCommand(ctx) {
		return terms{group: "group", name: "the group's name", a: "the first group", b: "the second group", both: "the groups"}
	}
	return terms{group: "domain", name: "domain_name", a: "domain_a", b: "domain_b", both: "domain_a and domain_b"}
}
