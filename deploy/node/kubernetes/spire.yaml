# Gives the sidecar the socket of the SPIRE agent, at the same path as the node. The chart has this
# volume only with spire.enabled.
- op: add
  path: /spec/template/spec/initContainers/0/volumeMounts/-
  value: {name: spire-agent-socket, mountPath: /tmp/spire-agent/public/, readOnly: true}
