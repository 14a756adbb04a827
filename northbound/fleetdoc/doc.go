// Package fleetdoc renders a fleet configuration in the format of the configuration file, and lists the
// keys in which two configurations differ. Nothing that it returns contains a secret, or anything
// derived from a secret.
package fleetdoc
