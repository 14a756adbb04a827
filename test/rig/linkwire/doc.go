// Package linkwire plays the two nodes of a link for the tests of a sidecar's stages. It writes messages of SLIM, and
// reads what arrives with another implementation of HTTP/2.
package linkwire
