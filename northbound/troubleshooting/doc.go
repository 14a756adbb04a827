// Package troubleshooting embeds the manual's troubleshooting page, so that the command line and the
// console can show the section for a finding on a machine without the manual.
//
// The file troubleshooting.md is a copy, since go:embed cannot reach the folder docs. Edit the
// original, and run "make docs".
package troubleshooting
