// Package troubleshooting holds the manual's page of that name, so that the command line and the
// console can show the section of a finding on a machine without the manual.
//
// The file troubleshooting.md is a copy, since go:embed cannot reach the folder docs. Edit the
// original, and run "make docs".
package troubleshooting
