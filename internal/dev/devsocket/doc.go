// Package devsocket is how other commands find and drive the clusters of "slim-cp dev".
//
// Each cluster has a folder in the temporary directory that only its user can enter, with a Unix
// socket in it. A socket dies with its process, so nothing stale is ever taken for a cluster.
package devsocket
