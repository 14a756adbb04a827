// Package expiry decides from when on operators are told that a certificate ends. Replicas apply it
// to their certificates, and commands to that of their user.
package expiry
