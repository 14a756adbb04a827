// Package interop tests slim-cp against real SLIM data-plane nodes and
// applications, with the bindings for Python: of 2.x (v2/requirements.txt) and of 3.x
// (requirements.txt). The tests have the build tag "interop"; "make interop"
// installs what they need and runs them: with both releases in one fleet, then the
// scenarios of one replica with the nodes on the followers of three
// ("-args -followers -releases 3"). "make a2a" and "make sdk" run the examples of
// docs/applications.md that need a2a/requirements.txt and sdk/requirements.txt.
package interop
