// Package unicode15 classifies and quotes text as Go does with the tables of Unicode 15.0.0.
//
// Go's own tables change with its releases. What Apply decides or stores must not, or replicas of
// two builds would compute different states from one log.
package unicode15
