cluster:
  data_dir: data
  advertise: "127.0.0.1:20053"
  tls: {source: {type: spire, socket_path: /agent.sock}, client_ca: {type: spire, socket_path: /agent.sock}}
# error: 4: cluster.tls: peer_identity.names has no SPIFFE id, and SPIRE vouches for nodes, too: accepted: those of replicas, like spiffe://example.org/slim-cp/{name}
