//go:build nextschema

package server

import "github.com/slim-cp/slim-cp/fsm"

// knownSchema makes this build stand in for the next release, for test/upgrade only. The
// tag is here and not in fsm, so that only this package and main are compiled again.
const knownSchema = fsm.SchemaVersion + 1
