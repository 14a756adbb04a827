// Package input reads the files and the durations that users give to the programs.
//
// A file's Kind limits its size. Any file may be a pipe, or "-" for standard input. Text is accepted as
// editors save it: in UTF-8, or in UTF-16 with a byte order mark. An error about a file's content is a
// Problem, which names the line.
//
// All YAML files share one parser, one Resolver for aliases and references, and one decoder: Document and
// Value. A Format takes the keys of a small file from the tags of a struct. Package config declares those of
// a replica's file in tables.
package input
