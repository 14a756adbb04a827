// Package migrate imports the SQLite database of upstream's control plane: segments, their
// links, and the secrets of groups. A cluster imports one file, once, with one command.
//
// The user's file is only copied. The program slim-cp-import reads the copy, and its output
// is checked like any input from outside. See docs/migrate.md.
package migrate
