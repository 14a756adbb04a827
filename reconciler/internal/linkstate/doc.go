// Package linkstate has what a driver remembers of each link of its node: back-offs, test dials, and
// since when it has waited for something. Unlike a mirror, none of this can be read from the node.
package linkstate
