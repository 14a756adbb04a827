// Package generate is the command "slim-cp config generate". It checks the flags, lets package clusterfiles write
// the directory, and prints what has changed and the user's next steps.
package generate
