// Package manual writes the reference of a program from its cobra commands: man pages, and
// the Markdown of docs/cli. The same commands always give the same Markdown; the date of
// man pages follows SOURCE_DATE_EPOCH.
package manual
