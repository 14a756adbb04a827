// Package namerules checks the rules for names of a fleet configuration, and finds the one that
// counts for a name.
//
// It consists of pure functions. What a rule means for routes is package fsm's.
package namerules
