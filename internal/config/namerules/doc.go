// Package namerules validates and compiles the rules for names of a fleet configuration, and finds the
// rule that applies to a name.
//
// It consists of pure functions. Package fsm decides what a rule means for routes.
package namerules
