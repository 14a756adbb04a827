// Package diagnose decides what is wrong with a fleet. Each answer is a pure function of a view, a time
// and what the sidecars report, so every replica gives the same answer, and all commands and pages that
// show it agree.
//
// A check examines one node, link, group or service, and returns a Finding or nil. No check depends on
// what another has found. The table in reasons.go gives a finding its impact, a general remedy and its
// section of the manual; a check may override these, as for a failed link that has a detour.
//
// The checks have two callers. Fleet runs all checks, for status, the metrics and the console.
// TraceLink and TraceRoute build a Trace for the commands explain and ping: they follow a message, and
// run the checks of the nodes and links on its path.
//
// One decision follows the checks: hubs.go downgrades the findings about a hub that is down but that no
// other group needs.
//
// Read finding.go and reasons.go first, then fleet.go and trace.go. The tests are in package
// northbound: situations_test.go has a state for each finding, and TestAllReadersAgree compares what
// each API reports about that state.
package diagnose
