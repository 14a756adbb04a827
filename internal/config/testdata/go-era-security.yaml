northbound:
  httpHost: localhost
  httpPort: 20051
  logging:
    level: DEBUG
southbound:
  httpHost: localhost
  httpPort: 20052
  tls:
    useSpiffe: false
    certFile: "/certs/tls.crt"
    keyFile: "/certs/tls.key"
    caFile: "/certs/ca.pem"
  spire:
    socketPath: unix:///run/spire/agent.sock
reconciler:
  maxNumOfParallelReconciles: 1000
# error: 2: northbound.httpHost: a key of the control plane before 1.5, no longer read: write northbound.endpoint: HOST:PORT
# error: 3: northbound.httpPort: a key of the control plane before 1.5, no longer read: write northbound.endpoint: HOST:PORT
# error: 5: northbound.logging.level: a key of the control plane before 1.5, no longer read: write tracing.log_level
# error: 7: southbound.httpHost: a key of the control plane before 1.5, no longer read: write southbound.endpoint: HOST:PORT
# error: 8: southbound.httpPort: a key of the control plane before 1.5, no longer read: write southbound.endpoint: HOST:PORT
# error: 10: southbound.tls.useSpiffe: a key of the control plane before 1.5, no longer read: write southbound.tls.source: {type: spire}
# error: 11: southbound.tls.certFile: a key of the control plane before 1.5, no longer read: write southbound.tls.source: {type: file, cert: …, key: …}
# error: 12: southbound.tls.keyFile: a key of the control plane before 1.5, no longer read: write southbound.tls.source: {type: file, cert: …, key: …}
# error: 13: southbound.tls.caFile: a key of the control plane before 1.5, no longer read: write southbound.tls.client_ca: {type: file, path: …}
# error: 15: southbound.spire.socketPath: a key of the control plane before 1.5, no longer read: write southbound.tls.source: {type: spire, socket_path: …}
# error: 17: reconciler.maxNumOfParallelReconciles: a key of the control plane before 1.5, no longer read: write reconciler.workers
