// Package compat guards what docs/api.md promises: programs keep working, and stored data
// opens whole. "make compat" runs it.
//
// testdata/promised has a folder for each released version, which lists what that version
// offered. testdata/stored has what a commit of each format version wrote. The script
// record.sh makes both from commits. Nobody edits them to make a test pass.
//
// The data of format 5 has rules for names, a refused announcement, a service in three groups,
// drained nodes, avoided links and scheduled snapshots.
//
// Commands and configuration keys are known only inside their packages, so each of those has
// a file compat_test.go that calls this package.
package compat
