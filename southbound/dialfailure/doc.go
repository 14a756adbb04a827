// Package dialfailure classifies why the dial of a link failed, and computes the wait before the next dial.
//
// A node reports the same error for a closed port and for an untrusted certificate. The leader
// distinguishes them by the preceding test dial (protocol C7), and the node's sidecar adds the step at
// which its own dial failed. The leader stores the result with the link, from which the diagnosis on
// any replica reads it.
package dialfailure
