// Package config reads the YAML configuration file of a replica.
//
// It accepts the files of upstream's control plane, with `domain` or with the older `group`, next to
// the keys that only slim-cp has. Parse turns such a file into a Config in which every value is typed,
// checked and filled with its default, so that no other package has to read the file again. Config.Fleet
// returns the part that all replicas share.
//
// # Problems
//
// A file with mistakes yields Errors: all of them, one line each, in the form
//
//	FILE:LINE: KEY: the value found: accepted: the valid values
//
// An unknown key is only a warning, as it may belong to another version. It is an error where ignoring
// it could remove links or protection (docs/config.md), and under `tracing`, where upstream refuses it
// too. Keys of the control plane before 1.5, which was written in Go, are an error that names the
// current key. A setting that this version does not support is no error here: Config.Unserved lists it,
// and the server refuses to start.
//
// # References
//
// In values, `${env:NAME}` stands for an environment variable and `${file:PATH}` for the content of a
// file; `$${` is a literal `${`. Messages show a value as it is written in the file, never the result
// of a reference. They never show a secret.
//
// Read these files first:
//
//   - config.go has the types and their defaults.
//   - table.go says how a key is declared: with its decoder, its text for the manual, and whether a change
//     needs a restart.
//   - sections.go has the table of the top level, which leads to those of the sections.
//   - load.go reads a file, with the helpers of decode.go.
package config
