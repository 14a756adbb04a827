package namerules

import (
	"slices"
	"strings"
)

// ForeignWildcard returns the first part of a pattern that looks like another system's wildcard. A rule takes
// such a part literally.
func ForeignWildcard(pattern string) (part string, found bool) {
	parts := strings.Split(pattern, "/")
	if at := slices.IndexFunc(parts, isForeignWildcard); at >= 0 {
		return parts[at], true
	}
	return "", false
}

// isForeignWildcard knows the wildcards of NATS, MQTT, SQL, URL templates, shells and regular expressions,
// and the look-alikes of "*".
func isForeignWildcard(part string) bool {
	isParameter := len(part) > 1 && (part[0] == ':' || part[0] == '$' && part != OwnerPlaceholder)
	return isParameter || part == "..." || part == "_" || strings.ContainsAny(part, ">#+%?|,{[(^＊∗✱")
}

// PatternsMatching returns the patterns that match a name, and spell out at least one of its parts.
func PatternsMatching(first, second, third string) []string {
	byService, byNamespace := "/"+second+"/"+third, "/"+second+"/*"
	return []string{first + byService, first + byNamespace, first + "/*/*", OwnerPlaceholder + byService, OwnerPlaceholder + byNamespace}
}
