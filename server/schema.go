//go:build !nextschema

package server

import "github.com/slim-cp/slim-cp/fsm"

// knownSchema is the newest schema that this replica applies and reports.
const knownSchema = fsm.SchemaVersion
