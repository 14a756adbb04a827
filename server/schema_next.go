//go:build nextschema

package server

import "github.com/slim-cp/slim-cp/fsm"

// knownSchema is one above the real schema, so that this build stands in for the next release, for
// test/upgrade only. The build tag is here and not in fsm, so that only this package and main are
// compiled again.
const knownSchema = fsm.SchemaVersion + 1
