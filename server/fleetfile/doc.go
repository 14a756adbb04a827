// Package fleetfile submits the fleet-wide settings in a replica's configuration file, such as the
// topology, to the cluster. It does so when the replica starts with a changed file, and when an
// operator requests a reload. A destructive change stays pending until it is confirmed (protocol T2).
package fleetfile
