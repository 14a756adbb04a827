// Package login authenticates callers by the authorization header: users with passwords, and tokens
// signed by an issuer.
//
// A Login is created from the auth section of a listener. Credentials cannot always be verified at
// once, because an issuer does not answer or a host is guessing passwords. The error then wraps
// ErrLater, and is not a rejection.
package login
