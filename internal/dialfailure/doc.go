// Package dialfailure has the words for the ways in which the dial of a link fails, and the wait after that.
//
// A node has the same word for a closed port and for a certificate that it does not trust. The leader can
// tell those apart, by the test dial that went before (protocol C7), and the node's sidecar adds the step
// at which a dial of its own has failed. The leader stores the verdict as the link's message, and the
// diagnosis on any replica reads it from there.
package dialfailure
