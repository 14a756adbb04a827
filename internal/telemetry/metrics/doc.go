// Package metrics defines how metrics are named and collected. Each package defines its own metrics,
// and package server registers them in the process's single registry.
//
// Names have the form slimcp_SUBSYSTEM_NAME_UNIT, in base units, and counters end in _total. No label
// has a value that is chosen from outside, such as a node, group or name. The metrics of the Raft
// library and its log keep their documented names, and their unit of milliseconds.
//
// A collector must not block, nor hold a lock for longer than it takes to read a few numbers. Expensive
// values, such as counts over the whole fleet, are computed in the background and cached; see Cached.
package metrics
