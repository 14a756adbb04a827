// Package credential obtains the credentials that a sidecar presents to the cluster on its node's
// behalf: the token of a registration, the login for a southbound listener, and certificates from
// SPIRE.
//
// The settings use the same keys as a node's configuration file. Each has a Check method that reads
// files but contacts no service, so that a sidecar can start while its issuer or SPIRE agent is down.
package credential
