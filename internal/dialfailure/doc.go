// Package dialfailure has the words for the ways in which the dial of a link fails, and the wait after that.
//
// A node has the same word for a closed port and for a certificate that it does not trust. Only the
// leader can tell them apart, by the test dial that went before (protocol C7). It stores its verdict
// as the link's message, and the diagnosis on any replica reads it from there.
package dialfailure
