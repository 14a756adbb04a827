// Package shell builds the commands that slim-cp prints for people to paste. Ids, names and paths come from
// users and from nodes, so they must reach the command as text, and never run.
package shell
