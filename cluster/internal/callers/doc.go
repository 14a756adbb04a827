// Package callers bounds what callers of the cluster port can make a replica hold:
// their connections, and what is remembered by their ids.
package callers
