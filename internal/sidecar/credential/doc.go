// Package credential gets what a sidecar shows the cluster in its node's place: the token of a
// registration, the login of a listener, and certificates from SPIRE.
//
// The settings have the keys of a node's file. Each has a Check that reads files but asks nobody,
// so that a sidecar can start while its issuer or SPIRE agent is away.
package credential
