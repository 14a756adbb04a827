// Package deploy tests the files in deploy/ with the programs that read them. The tests
// have the build tag "deploy". "make release-test" runs the slow ones, whose names begin
// with TestRelease, and "make deploy-test" the others.
package deploy
