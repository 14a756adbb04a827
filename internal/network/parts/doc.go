// Package parts splits long messages between replicas into parts, and reassembles them. So every
// message on the cluster port is short, and the memory for a long message is reserved before it is
// read.
package parts
