// Package devsocket lets other commands find and control the clusters of "slim-cp dev".
//
// Each cluster has a folder in the temporary directory that only its user can enter, with a Unix socket
// in it. The socket stops answering when its process dies, so leftover files are never mistaken for a
// cluster.
package devsocket
