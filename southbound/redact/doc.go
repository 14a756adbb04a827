// Package redact removes credentials from the data that a node reports, before that data is stored,
// logged or passed on to a caller.
//
// A node lists each connection with the whole configuration by which it has dialled: passwords,
// private keys and tokens too. Config passes on only what is known to be harmless, so a credential
// that a later release of the nodes adds is masked from the start. URL and Text do the same for a
// node's addresses and errors.
package redact
