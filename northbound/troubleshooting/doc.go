// Package troubleshooting parses the manual's troubleshooting page, so that the command line and the
// console can show the section for a finding on a machine without the manual.
package troubleshooting
