// Package dial connects the commands, the sidecar and "group join" to gRPC servers. It reads the
// settings of SLIM's clients: endpoints, TLS, proxies and slimctl's file.
//
// An Endpoint is dialled exactly as it says. A Cluster is what a site dials: any of its replicas,
// directly or else through the proxy of the environment, which a node uses without any setting.
package dial
