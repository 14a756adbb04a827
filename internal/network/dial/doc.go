// Package dial connects the commands, the sidecar and "group join" to gRPC servers. It reads the
// settings of SLIM's clients: endpoints, TLS, proxies and slimctl's file.
//
// An Endpoint is dialled exactly as configured. A site dials a Cluster, and connects to any of its
// replicas: directly, or else through the proxy from the environment, which a node also uses by
// default.
package dial
