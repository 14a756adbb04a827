// Package fleetconfig derives the fleet configuration, which all replicas share, from one replica's
// configuration file (protocol T1).
package fleetconfig
