package config

import (
	"path/filepath"
	"strings"
)

// Audit configures where a replica records the changes and the denied calls of callers.
type Audit struct {
	ChangesFile string // if empty, changes go to the log
	DenialsFile string // if empty, a file in the data directory is used, if there is such a directory
	MaxSize     int    // limit in bytes of each file, and of its rotated copy
}

func (a *Audit) keys() table {
	return table{{
		name: "changes_file", decode: filePath(&a.ChangesFile, acceptedFile), startOnly: &a.ChangesFile,
		byDefault: "the log", meaning: "file with a line for each change, or `/dev/stdout`: [security.md](security.md#audit)",
	}, {
		name: "denials_file", decode: filePath(&a.DenialsFile, acceptedFile), startOnly: &a.DenialsFile,
		byDefault: "`denials.log` in the data directory", meaning: "file with a line for each denied call",
	}, {
		name: "max_size", decode: mebibytes(&a.MaxSize, 1, 1024), startOnly: &a.MaxSize,
		byDefault: "`10`", meaning: "MiB of each file; a full one becomes `FILE.1`",
	}}
}

func (a *Audit) decode(v value) {
	found := v.decodeStrictMap(a.keys().fields())
	if a.ChangesFile != "" && filepath.Clean(a.ChangesFile) == filepath.Clean(a.DenialsFile) && !isStreamPath(a.ChangesFile) {
		found.failAt("denials_file", "the same as changes_file: accepted: another file, so that denials cannot push changes out")
	}
}

// isStreamPath reports whether a path names a stream of the process, such as /dev/stdout, which has no
// size and is not rotated.
func isStreamPath(path string) bool {
	return path == "-" || filepath.Dir(path) == "/dev" || strings.HasSuffix(filepath.Dir(path), "/fd")
}
