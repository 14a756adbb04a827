// Package outbound diagnoses and tunnels the links that a sidecar's node dials (protocol C17).
//
// A node reports the same error for a failed lookup, a firewall, a proxy's refusal and a failed
// handshake. So after such a failure the sidecar dials the endpoint itself, and adds the step that
// fails to the node's next acknowledgement of that dial. No acknowledgement is delayed for this.
//
// A node also misreads the proxy variables: it drops the login, and does not understand
// NO_PROXY=*.example.org. So it can use its sidecar as its proxy. The sidecar then opens a tunnel,
// through the real proxy or directly. TLS stays between the node and the far end.
package outbound
