// Package shorten truncates untrusted texts before they go into errors, logs and the state. Limits are
// in bytes. The state machine stores the results, so the output for a given input must never change.
package shorten
