// Package desired gives the desired state of one name in a view: who announces it, and over which links
// a node should route it. Package mirror has the other side of each comparison, which is what a node
// has installed.
package desired
