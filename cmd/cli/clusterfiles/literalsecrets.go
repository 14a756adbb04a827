package clusterfiles

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/config"
)

// warnOfLiteralSecrets warns of each secret that the shared settings spell out. The chart puts the settings
// into a ConfigMap, which more users may read than a Secret.
func (d *directory) warnOfLiteralSecrets(shared *yaml.Node) {
	values := flatten(shared)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if slices.ContainsFunc(values[key], func(value string) bool { return isLiteralSecret(key, value) }) {
			d.warnOfKey(key, "this secret ends up in a ConfigMap: put it into a Secret, and name it by ${file:…} or ${env:…}")
		}
	}
}

// isLiteralSecret reports whether the value of a setting is a secret itself, and no reference to one.
func isLiteralSecret(key, value string) bool {
	switch {
	case strings.Contains(value, "${"), strings.HasSuffix(key, patchKey):
		return false
	case key == uploadsKey+".secret_access_key", key == "encryption.keys":
		return true
	case strings.HasPrefix(key, registrationKey+".secrets."):
		return value != config.Keep
	case strings.Contains(key, ".auth.users."):
		return !strings.HasPrefix(value, "$2") // A bcrypt hash begins so.
	}
	return strings.Contains(value, "PRIVATE KEY-----")
}
