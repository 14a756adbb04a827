// Package preflight finds the reasons in a valid configuration file for which a replica would
// still not start. It opens no other file and no port, so it may run on any machine.
package preflight
