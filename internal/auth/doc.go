// Package auth verifies the registration tokens of nodes, and builds the TLS settings of listeners from
// the configuration. It also decides when replicas and commands warn that a certificate will expire.
//
// A node proves with a token that it belongs to a group. The nodes and the control plane share one
// secret per group.
//
// A token has five parts with ":" between them,
//
//	GROUP/NODE_SUFFIX : UNIX SECONDS : NONCE : CLAIMS : MAC
//
// of which SUFFIX is eight random letters and digits, NONCE and CLAIMS are base64url without padding,
// and MAC is the HMAC-SHA-256, in the same encoding, of everything before the last ":". CLAIMS are a
// JSON object or empty. Nodes make a new token for each registration.
//
// Errors describe what is wrong with a token. They never contain a token or a secret.
package auth
