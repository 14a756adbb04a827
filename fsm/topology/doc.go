// Package topology computes the graph of groups: which groups a topology links, which links carry a
// name, and the detours around pairs of groups between which no message can pass and around groups that
// are about to stop.
//
// It consists of pure functions of segments, present groups and blocked pairs; the state and the log
// belong to package fsm. A Graph is immutable, so views at different log indexes share one.
package topology
