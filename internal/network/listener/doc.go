// Package listener accepts the nodes' connections, and can be paused: while a replica cannot register
// nodes, the kernel refuses new connections, which nodes retry, and the address stays bound (protocol
// A2).
package listener
