// Package cli is the command tree with which people and programs query and change the state of a
// control plane. Two programs share it: slim-cp, which uses this project's terms, and slimctl, which
// keeps the terms, flags and tables that users of the upstream tool and their scripts know. The
// Dialect chooses which of the two trees is built; they share most of their commands. Those that only this
// control plane supports (explain, status, topology) are in slim-cp alone.
//
// A noun (node, link, route, …) has a file of its name, and a long command has one of its own. Each
// command owns its flags, and is given what it needs: a client.Client to call the control plane, and an
// output.Printer to print the answer.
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
//   - tree.go builds the tree of slim-cp, slimctl.go that of slimctl, and execute.go runs a command.
//   - whoami.go is the shortest command, and segment.go shows the pattern of a noun.
//   - lister.go has what all list commands share.
package cli
