southbound:
  - endpoint: 0.0.0.0:20052
    tls:
      insecure: false
      source:
        type: spire
        socket_path: unix:///run/spire/agent.sock
      client_ca: {type: spire, socket_path: /run/spire/agent.sock, trust_domains: [a.example]}
    auth:
      type: spire
      socket_path: unix:///run/spire/agent.sock
