// Package nodeerror reads the errors in a SLIM node's answers. A node sends only a text, so this is the
// one place that knows its wording.
package nodeerror
