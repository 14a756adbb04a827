// Package keyring encrypts the secrets of groups before they enter the log.
//
// The keys come from each replica's configuration and never enter the state. The state has only their
// ids: the key id of each secret, and the key ids that each replica has. So the leader knows when every
// replica has a new key, and then encrypts all secrets with it.
package keyring
