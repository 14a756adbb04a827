// Package output prints the results of commands, in the format of --output: tables and sentences for people,
// and json, yaml, protojson or bare names for programs.
//
// A Printer prints the answers of the control plane in one of two styles: slim-cp's, which abbreviates and
// fits lines to a terminal, or the exact layout of upstream's tool. Print needs no Printer, and writes a text
// as it is. Names come from nodes and applications, so all text for people is made Printable first. Colour and
// progress are for terminals only.
//
// Read printer.go first. listing.go describes a list, listwriter.go encodes it row by row, and table.go lays
// it out. document.go turns protobuf messages into documents.
package output
