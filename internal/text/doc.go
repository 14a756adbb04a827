// Package text groups the packages that work on strings:
//
//   - bytesize formats sizes.
//   - nearest suggests the name that a user probably meant.
//   - shell builds the commands that people paste.
//   - shorten truncates untrusted texts.
//   - unicode15 has Unicode tables that do not change with Go's version.
package text
