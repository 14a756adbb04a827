// Package preflight finds the reasons why a replica would not start although its configuration file is
// valid. Check opens no other file and no port, so it can run on any machine.
package preflight
