// Package expiry decides when to start warning operators that a certificate will expire. Replicas use
// it for their own certificates, and commands for their user's certificate.
package expiry
