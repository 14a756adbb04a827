# The sidecar of the node in with-sidecar.yaml. docs/sidecar.md has all keys.
dir: /var/lib/slim-cp-sidecar
listen: "127.0.0.1:46360"
admin: "127.0.0.1:46361"
controller:
  # One name with the addresses of all replicas, or their addresses with commas between them.
  endpoint: "https://slim-cp.example.org:50052"
  tls: {ca_source: {type: file, path: /etc/slim/ca.pem}}
# With registration_auth, the sidecar needs the node's credentials:
# auth: {type: shared_secret, secret: "${file:/etc/slim/secret}"}
