// Package compat guards what docs/api.md promises: programs keep working, and stored data
// opens whole. "make compat" runs it.
//
// testdata/promised lists what the oldest promised version offered, and testdata/stored has
// what a commit of each format version wrote. The script record.sh makes both from commits.
// Nobody edits them to make a test pass.
//
// Commands and configuration keys are known only inside their packages, so each of those has
// a file compat_test.go that calls this package.
package compat
