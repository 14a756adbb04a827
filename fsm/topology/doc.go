// Package topology is the rules of the groups' graph: which groups a topology
// links, over which links a name is led, and how both get around pairs of groups
// between which no message can pass, and around groups that are about to stop.
//
// It consists of pure functions of segments, present groups and blocked pairs; the
// state and the log are package fsm's. A Graph is immutable, so views at different
// log indexes share one.
package topology
