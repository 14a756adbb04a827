// Package fleetcontrol serves the socket through which "slim-node ctl" drives and checks a
// simulated fleet.
package fleetcontrol
