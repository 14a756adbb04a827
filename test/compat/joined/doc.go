// Package joined runs a site from the files that "slim-cp group join" wrote: the real sidecar as
// a process, and a simulated node that does what node.yaml says.
package joined
