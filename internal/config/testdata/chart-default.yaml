northbound:
- endpoint: 0.0.0.0:50051
  tls:
    insecure: true
southbound:
- endpoint: 0.0.0.0:50052
  tls:
    insecure: true
- endpoint: unix:///run/plane/south.sock
  tls:
    insecure: true
database:
  type: sqlite
  path: /db/plane.db
reconciler:
  max_requeues: 15
  workers: 4
topology: {}
