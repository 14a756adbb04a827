// Package docs embeds the pages of the manual that the programs print.
package docs

import _ "embed" // for the pages

// Troubleshooting is the page troubleshooting.md.
//
//go:embed troubleshooting.md
var Troubleshooting string
