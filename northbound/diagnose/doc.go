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
//
// # Judgements that are not obvious
//
// A group counts as a hub if it has an external endpoint and others need it: a neighbour has no external
// endpoint, or two neighbours have no link with each other. So a spoke that the centre of a star dials is
// no hub. Any other group that is down is a loss, and fires SlimCPHubDown only if it separates groups.
//
// While a hub is only cut off and its links work, its losses are only risks. They are risks too if a
// standby has lost its stream within 30 s of its start, or before it stepped back, since its own
// applications are not known. The links and routes of a dead hub that messages go around do not count, so
// a converged fleet can have "4 of 6 routes applied". Right after the return of such a hub, its missing
// links have no impact either if it has no applications, but "status --wait" waits for them.
//
// A departed node is no risk while its group still serves, unless it had a service's last instance. A
// node that has just registered gets 5 s to announce its names. A route counts once, although "route
// list" has a row for each node that announces its name.
//
// A group with two connected nodes is no single point of failure, unless the second lacks the external
// endpoint to take the links. Groups that share no segment cannot be separated, so neither is a hub
// whose tenants each have a segment of their own.
//
// A stall is followed downstream, through hubs, to the group whose outbox holds its senders back, or
// else to the last hub. An outbox with room holds up nobody, so a sender that waits beside it is blamed
// on the hub. Beside a full outbox nobody can tell who waits for whom. The finding pauses while the hub's
// sidecar moves to another replica.
//
// The warnings about suspicious endpoints resolve no host names. Every reader sees the warning that a
// restart would fail, so that warning quotes nothing from the configuration file.
//
// A dead end, an instance without a path back to its caller, is reported also if first messages only pass
// that instance, since it takes them if it runs in its node's process (protocol N10). The state keeps only
// some faulty routes between siblings, so a trace assumes the worst for any further or newer name
// (protocol N12).
package diagnose
