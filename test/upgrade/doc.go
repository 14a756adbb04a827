// Package upgrade runs the documented rolling upgrade with real binaries: from the version
// before to this one, and from this one to a build with a higher schema. The file BASE
// names the commit of the version before. Sites of both versions, with their real sidecars, go
// through such an upgrade too. Each version also opens the data directories of the other.
// Other rigs get their builds of earlier versions here.
package upgrade
