// Package text groups the packages that work on strings:
//
//   - nearest suggests the name that a user probably meant.
//   - shorten truncates untrusted texts.
//   - unicode15 has Unicode tables that do not change with Go's version.
package text
