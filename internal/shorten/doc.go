// Package shorten bounds texts from outside before they stand in errors, logs and the state.
// Limits are in bytes. The state machine stores the results, so they must never change.
package shorten
