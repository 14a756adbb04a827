southbound: {endpoint: "0.0.0.0:20052", tls: {insecure: true}, auth: {type: spire, socketPath: "unix:///x"}}
# error: 1: southbound.auth.socketPath: unknown key: accepted: jwt_audiences, socket_path, target_spiffe_id, trust_domains, type; did you mean socket_path?
# warning: 1: southbound.auth: no socket_path: the SPIRE agent's socket is that of SPIFFE_ENDPOINT_SOCKET, which is "unix:///run/agent.sock"
# warning: 1: southbound.auth: passwords and tokens are sent in plaintext: use tls
