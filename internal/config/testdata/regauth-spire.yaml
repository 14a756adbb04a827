topology:
  registration_auth:
    type: spire
    socket_path: "/run/spire/agent.sock"
  segments:
    - name: tenant-$group
      links:
        - group: platform
          neighbors: [$group]
