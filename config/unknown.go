package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/nearest"
)

// essential are the keys of the top level in whose place a default would be another
// control plane: other ports or plaintext, a state that vanishes, a replica that is
// alone, secrets in plaintext, no topology.
var essential = []string{"cluster", "database", "encryption", "northbound", "southbound", "topology"}

// ofTopology are keys that stand in some map of the topology. In another one they are misplaced.
var ofTopology = fields{
	"links": ignore, "segments": ignore, "segments-template": ignore, "group": ignore, "domain": ignore, "neighbors": ignore,
	"registration_auth": ignore, "secrets": ignore,
}

// unknownKeyIsFatal reports whether a file is refused for an unknown key of this
// map. Ignored, a misspelled key of the topology or of the registration would take
// links or authentication away, one of TLS or auth would leave a listener weaker than
// its operator believes, and so would a misspelled listener. A remark does no harm anywhere.
func (v value) unknownKeyIsFatal(key string, known fields) bool {
	parts := strings.Split(listIndex.ReplaceAllString(v.path, ""), ".")
	switch {
	case v.path == "":
		return slices.Contains(essential, similar(key, known))
	case slices.Contains([]string{"description", "comment", "note"}, key):
		return false
	case slices.Contains(parts, "tls"), slices.Contains(parts, "auth"), slices.Contains(parts, "registration_auth"):
		return true
	}
	return parts[0] == "topology" && (similar(key, known) != "" || similar(key, ofTopology) != "")
}

// reportUnknown says what there is to say about a key that this map does not have.
func (v value) reportUnknown(key string, child value, known fields, strict bool) {
	if v.unknown++; v.unknown > maxUnknown {
		child.fail(fmt.Sprintf("more than %d unknown keys: check that this is a configuration file", maxUnknown))
		return
	}
	hint := cmp.Or(didYouMean(key, known), howToNest(key, known))
	p, protects := v.protectionIn(key, child.node)
	switch {
	case similar(key, fields{"names": ignore}) != "" && !strings.HasPrefix(key, "x-") && child.readObject().has("rules"):
		child.fail("unknown key, without which no rule is enforced; the rules belong at names.rules")
	case isMeantAsGuard(key, child):
		child.fail("unknown key, without which no tenant is guarded against; write guard, at the top level")
	case strict || v.unknownKeyIsFatal(key, known) || protects && strings.HasPrefix(v.path, "topology"):
		if protects && hint == "" {
			hint = p.hint(child.path)
		}
		child.fail("unknown key: accepted: " + strings.Join(slices.Sorted(maps.Keys(known)), ", ") + hint)
	case protects && len(v.misplaced) >= maxProblems:
		child.fail("unknown key" + p.hint(child.path))
	case protects:
		v.misplaced = append(v.misplaced, misplaced{child, p})
	default:
		child.warn("unknown key, ignored" + hint)
	}
}

// didYouMean is what a message about an unknown key ends with.
func didYouMean(key string, known fields) string {
	if candidate := similar(key, known); candidate != "" {
		return "; did you mean " + candidate + "?"
	}
	return ""
}

// howToNest is for a key that is written with dots, as the docs name keys.
func howToNest(key string, known fields) string {
	const longest = 100
	parts := strings.Split(key, ".")
	if _, isSection := known[parts[0]]; !isSection || len(key) > longest {
		return ""
	}
	hint := fmt.Sprintf("; nest it, as in %q", strings.Join(parts, ": {")+": …"+strings.Repeat("}", len(parts)-1))
	switch parts[0] {
	case "guard":
		hint += "; the guard is off unless that section has mode: enforce"
	case "names":
		hint += "; rules are enforced unless that section has mode: report"
	}
	return hint
}

// similar returns the known key that an unknown one was probably meant to be, ""
// if none is close.
func similar(key string, known fields) string {
	const longest = 64 // no known key comes near it
	best, least := "", 3
	for _, candidate := range slices.Sorted(maps.Keys(known)) {
		if len(key) > longest {
			break
		}
		limit := 2 // edits
		if len(candidate) <= 5 {
			limit = 1
		}
		if distance := nearest.Distance(plainKey(key), plainKey(candidate)); distance <= limit && distance < least {
			best, least = candidate, distance
		}
	}
	return best
}

// plainKey returns what all spellings of a key share.
func plainKey(key string) string {
	return strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(key, "_", ""), "-", ""))
}
