// Package caller identifies who makes a call: the name, the authentication method, the address and the role.
//
// The code that authenticates a call puts a Caller into the call's context, and the handler reads it
// from there. Between replicas a Caller is forwarded as one header.
package caller
