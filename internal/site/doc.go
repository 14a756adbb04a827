// Package site has the line that invites a site, and the files that the site makes of it for a node
// and its sidecar.
package site
