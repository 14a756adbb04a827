// Package site encodes, decodes and redeems the invitation of a site, and writes the files for the
// site's node and its sidecar.
package site
