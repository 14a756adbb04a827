// Package linkstate has a driver's own state for each link of its node: back-offs, results of test
// dials, and timers. Unlike a mirror, none of this can be read from the node.
package linkstate
