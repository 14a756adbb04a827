package config

import (
	"path/filepath"
	"strings"
)

// Audit says where a replica records what callers did.
type Audit struct {
	ChangesFile string // empty: the log
	DenialsFile string // empty: one in the data directory, if there is one
	MaxSize     int    // bytes of each file, and of its predecessor
}

func (a *Audit) decode(v value) {
	found := v.strictObject(fields{
		"changes_file": filePath(&a.ChangesFile, acceptedFile),
		"denials_file": filePath(&a.DenialsFile, acceptedFile),
		"max_size":     mebibytes(&a.MaxSize, 1, 1024),
	})
	if a.ChangesFile != "" && filepath.Clean(a.ChangesFile) == filepath.Clean(a.DenialsFile) && !auditStream(a.ChangesFile) {
		found.failAt("denials_file", "the same as changes_file: accepted: another file, so that denials cannot push changes out")
	}
}

// auditStream reports whether a path names an open file of the process, which has no size.
func auditStream(path string) bool {
	return path == "-" || filepath.Dir(path) == "/dev" || strings.HasSuffix(filepath.Dir(path), "/fd")
}
