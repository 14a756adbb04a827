// Package callers limits the resources that callers of the cluster port can use on a replica: their
// connections, and the data that is stored per replica id.
package callers
