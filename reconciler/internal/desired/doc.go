// Package desired says what a view wants of one name: who announces it, and over which links a node
// should route it. Package mirror has the other side of each comparison, which is what a node holds.
package desired
