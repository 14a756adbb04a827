// Package ping is the smallest SLIM application: it announces one name at a node, and sends and answers
// pings (protocol H5). It has no identity and opens no session, since nodes forward a message by its
// header alone.
package ping
