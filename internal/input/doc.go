// Package input reads the files and the durations that people give to the programs.
//
// Every file has a limit by its Kind, and may be a pipe or, as "-", standard input. Text is
// taken as editors save it: with a byte order mark, in UTF-16, with any line ends. What
// cannot be read gets a message with its line and the likely cause.
//
// Files in YAML share one parser and one Resolver of aliases and references. A Format decodes the
// small ones into structs.
package input
