// Package cli is the command tree with which people and programs query and change the state of a
// control plane. Two programs share it: slim-cp, which uses this project's terms, and slimctl, which
// keeps the terms, flags and tables that users of the upstream tool and their scripts know. What
// differs between the two is a Dialect; everything else is the same code. Commands that only this
// control plane supports (explain, status, topology) are in slim-cp alone.
//
// Each file defines one noun (node, link, route, …) with all of its commands.
//
// Tables and sentences go to standard output. A json or yaml document has one list under the plural of
// the noun, or for other answers the message as it is. Field names are those of the northbound wire
// schema, in both dialects, so that one script works with both. Colour and progress are for terminals
// only.
//
// Errors are one line on standard error. The exit code is 0 for done, 1 for failed, 2 for wrong usage,
// 3 for a change that may or may not have been made or a join that is not complete, and 4 for a fleet
// that has not converged.
//
// Read these files first:
//
//   - tree.go builds the tree, and execute.go runs a command.
//   - segment.go is a short noun, and shows the pattern of all nouns.
//   - client.go has fetch and submit, through which commands call the control plane.
//   - flags.go resolves which replica to connect to, and how.
//   - print.go has the output formats.
package cli
