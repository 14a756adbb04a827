package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/internal/text/nearest"
)

// essentialKeys are the top-level keys whose misspelling is an error. Their defaults would give a very
// different control plane: other ports or plaintext, a state that is lost, a replica without a cluster,
// unencrypted secrets, no topology.
var essentialKeys = []string{"cluster", "database", "encryption", "northbound", "southbound", "topology"}

// topologyKeys are the keys that are valid somewhere in the topology section. If one appears at another
// level of that section, that is an error and not only a warning.
var topologyKeys = fields{
	"links": ignore, "segments": ignore, "segments-template": ignore, "group": ignore, "domain": ignore, "neighbors": ignore,
	"registration_auth": ignore, "secrets": ignore,
}

// unknownKeyIsFatal reports whether an unknown key of this map makes the file invalid. If ignored, a
// misspelled topology or registration key would remove links or authentication. A misspelled listener,
// TLS or auth key would leave a listener weaker than its operator expects. Keys for remarks, such as
// "comment", are always harmless.
func (v value) unknownKeyIsFatal(key string, known fields) bool {
	parts := strings.Split(listIndex.ReplaceAllString(v.Path, ""), ".")
	switch {
	case v.Path == "":
		return slices.Contains(essentialKeys, closestKey(key, known))
	case slices.Contains([]string{"description", "comment", "note"}, key):
		return false
	case slices.Contains(parts, "tls"), slices.Contains(parts, "auth"), slices.Contains(parts, "registration_auth"):
		return true
	}
	return parts[0] == "topology" && (closestKey(key, known) != "" || closestKey(key, topologyKeys) != "")
}

// reportUnknown adds an error or a warning for an unknown key of this map. A key that looks like a
// misplaced security section is only recorded here, and reported once the whole file is decoded.
func (v value) reportUnknown(key string, child value, known fields, strict bool) {
	if v.unknownKeyCount++; v.unknownKeyCount > maxUnknownKeys {
		child.Fail(fmt.Sprintf("more than %d unknown keys: check that this is a configuration file", maxUnknownKeys))
		return
	}
	hint := cmp.Or(didYouMean(key, known), nestingHint(key, known))
	p, protects := v.securitySectionMeantBy(key, child.Node)
	elsewhere, isOwn := v.ownKeyMeantBy(key, child, known)
	indentation := v.indentationHint(key, child)
	switch {
	case closestKey(key, fields{"names": ignore}) != "" && !strings.HasPrefix(key, "x-") && child.readObject().has("rules"):
		child.Fail("unknown key, without which no rule is enforced; the rules belong at names.rules")
	case isMeantAsGuard(key, child):
		child.Fail("unknown key, without which no tenant is guarded against; write guard, at the top level")
	case indentation != "":
		child.Fail("unknown key; " + indentation)
	case !protects && v.Path == "" && v.isEssentialKeyWithDots(key):
		child.Fail("unknown key" + hint)
	case strict || v.unknownKeyIsFatal(key, known) || protects && strings.HasPrefix(v.Path, "topology"):
		if protects && hint == "" {
			hint = p.correctPathHint(child.Path)
		}
		child.Fail("unknown key: accepted: " + strings.Join(slices.Sorted(maps.Keys(known)), ", ") + hint)
	case isOwn && protects:
		child.Fail("unknown key" + p.correctPathHint(child.Path))
	case isOwn && hint == "" && elsewhere != "":
		child.Fail("unknown key; it belongs at " + elsewhere)
	case isOwn:
		child.Fail("unknown key: accepted: " + strings.Join(slices.Sorted(maps.Keys(known)), ", ") + hint)
	case protects && len(v.misplacedKeys) >= maxProblems:
		child.Fail("unknown key" + p.correctPathHint(child.Path))
	case protects:
		v.misplacedKeys = append(v.misplacedKeys, misplacedKey{child, p})
	default:
		child.Warn("unknown key, ignored" + hint)
	}
}

// isEssentialKeyWithDots reports whether a key is the path of one in essentialKeys, as in "database.type: raft".
func (d *decoder) isEssentialKeyWithDots(key string) bool {
	parts := strings.Split(key, ".")
	return len(parts) > 1 && slices.Contains(essentialKeys, parts[0]) && slices.Contains(d.sectionsByKey()[parts[1]], parts[0])
}

// didYouMean returns a hint that names the closest known key, for the end of a message. It returns ""
// if no key is close.
func didYouMean(key string, known fields) string {
	if candidate := closestKey(key, known); candidate != "" {
		return "; did you mean " + candidate + "?"
	}
	return ""
}

// nestingHint returns a hint that shows how to nest a key that was written with dots, as in the docs.
// It returns "" for any other key.
func nestingHint(key string, known fields) string {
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

// closestKey returns the known key that an unknown one was probably meant to be, ""
// if none is close.
func closestKey(key string, known fields) string {
	const longest = 64 // in bytes; all known keys are much shorter
	best, least := "", 3
	for _, candidate := range slices.Sorted(maps.Keys(known)) {
		if len(key) > longest {
			break
		}
		limit := 2 // maximum edit distance
		if len(candidate) <= 5 {
			limit = 1
		}
		if distance := nearest.Distance(normalizeKey(key), normalizeKey(candidate)); distance <= limit && distance < least {
			best, least = candidate, distance
		}
	}
	return best
}

// normalizeKey returns a key in lower case, without "_" and "-".
func normalizeKey(key string) string {
	return strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(key, "_", ""), "-", ""))
}
