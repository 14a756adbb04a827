package config

import (
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// oldKeys maps the keys of upstream's control plane before 1.5, which was written in Go, to their
// replacements. It covers the keys that users' files still have, by path without list indexes.
var oldKeys = map[string]string{
	"logging":       "tracing",
	"logging.level": "tracing.log_level",

	"reconciler.maxRequeues":                "reconciler.max_requeues",
	"reconciler.maxNumOfReconciles":         "reconciler.workers",
	"reconciler.maxNumOfParallelReconciles": "reconciler.workers",

	"database.filePath": "database.path, with database.type: raft",
}

// oldListenerKeys maps upstream's keys from before 1.5 below northbound and southbound to their replacements.
var oldListenerKeys = map[string]string{
	"httpHost":         "%s.endpoint: HOST:PORT",
	"httpPort":         "%s.endpoint: HOST:PORT",
	"logging":          "tracing",
	"logging.level":    "tracing.log_level",
	"spire":            "%s.tls.source: {type: spire}",
	"spire.socketPath": "%s.tls.source: {type: spire, socket_path: …}",
	"tls.useSpiffe":    "%s.tls.source: {type: spire}",
	"tls.certFile":     "%s.tls.source: {type: file, cert: …, key: …}",
	"tls.keyFile":      "%s.tls.source: {type: file, cert: …, key: …}",
	"tls.caFile":       "%s.tls.client_ca: {type: file, path: …}",
}

var listIndex = regexp.MustCompile(`\[\d+\]`)

// replacementKey returns what to write instead of a key of upstream's control plane before 1.5, and
// whether the path is such a key.
func replacementKey(path string) (string, bool) {
	plain := listIndex.ReplaceAllString(path, "")
	if replacement, ok := oldKeys[plain]; ok {
		return replacement, true
	}
	api, key, _ := strings.Cut(plain, ".")
	if api != "northbound" && api != "southbound" {
		return "", false
	}
	replacement, ok := oldListenerKeys[key]
	if strings.Contains(replacement, "%s") {
		replacement = fmt.Sprintf(replacement, api)
	}
	return replacement, ok
}

// isFatalOldKey reports whether the path is a key of upstream's control plane before 1.5 that cannot be
// ignored without changing the file's meaning. Logging keys can be ignored.
func isFatalOldKey(path string) bool {
	replacement, ok := replacementKey(path)
	return ok && !strings.HasPrefix(replacement, "tracing")
}

// reportOldKey reports a key of upstream's control plane before 1.5 with its replacement. For a section
// it reports each old subkey instead. It returns false if the key is not an old key.
func (v value) reportOldKey() bool {
	replacement, ok := replacementKey(v.Path)
	if !ok {
		return false
	}
	below := false
	if v.Node.Kind == yaml.MappingNode {
		o := v.readObject()
		for _, key := range o.keyOrder {
			below = o.keys[key].reportOldKey() || below
		}
	}
	if below {
		return true
	}
	problem := v.Problem("a key of the control plane before 1.5, no longer read: write " + replacement)
	if isFatalOldKey(v.Path) {
		v.Problems = append(v.Problems, problem)
		v.hasFatalOldKey = true
	} else {
		v.oldLoggingKeys = append(v.oldLoggingKeys, problem)
	}
	return true
}
