// Package join is the command "slim-cp group join". It checks the flags, redeems the invitation, lets package site
// write the files of the node, and prints how to start it.
//
// Read command.go first, which has the order of a run. repeat.go lets a second run keep the flags of the first.
// configure.go is "group configure", which writes the files again without an invitation.
package join
