// Package input reads the files and the durations that users give to the programs.
//
// A file's Kind limits its size. Any file may be a pipe, or "-" for standard input. Text is accepted as
// editors save it: in UTF-8, or in UTF-16 with a byte order mark. An error about a file's content is a
// Problem, which names the line.
//
// All YAML files share one parser, and one Resolver for aliases and references. A Format decodes small
// YAML files into structs.
package input
