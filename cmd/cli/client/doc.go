// Package client connects a command to the control plane.
//
// It finds the servers and the credentials in flags, the environment, a saved context or slimctl's file. A call
// goes to the first server that is available, and ends at the command's timeout. A failed call gives one line
// with the action, the server, the reason and a hint. A change has a request id, so that it can be sent again,
// and its error says whether it may have been made.
//
// Read client.go first, which has Fetch for reads. change.go has Submit for changes, poll.go waits for a state,
// and follow.go keeps streams open. flags.go resolves the settings, and callerror.go words the errors.
package client
