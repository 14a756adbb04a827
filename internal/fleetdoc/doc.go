// Package fleetdoc puts a fleet configuration into the words of the configuration file: it
// writes the file, and says which keys differ between two. Nothing that it returns holds a
// secret, or anything derived from one.
package fleetdoc
