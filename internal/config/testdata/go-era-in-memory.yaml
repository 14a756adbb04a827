northbound:
  httpHost: 0.0.0.0
  httpPort: '20051'
southbound:
  httpHost: 0.0.0.0
  httpPort: '20052'
database:
  filePath: ''
logging:
  level: DEBUG
reconciler:
  maxRequeues: 15
  maxNumOfReconciles: 1000
# error: 2: northbound.httpHost: a key of the control plane before 1.5, no longer read: write northbound.endpoint: HOST:PORT
# error: 3: northbound.httpPort: a key of the control plane before 1.5, no longer read: write northbound.endpoint: HOST:PORT
# error: 5: southbound.httpHost: a key of the control plane before 1.5, no longer read: write southbound.endpoint: HOST:PORT
# error: 6: southbound.httpPort: a key of the control plane before 1.5, no longer read: write southbound.endpoint: HOST:PORT
# error: 8: database.filePath: a key of the control plane before 1.5, no longer read: write database.path, with database.type: raft
# error: 10: logging.level: a key of the control plane before 1.5, no longer read: write tracing.log_level
# error: 12: reconciler.maxRequeues: a key of the control plane before 1.5, no longer read: write reconciler.max_requeues
# error: 13: reconciler.maxNumOfReconciles: a key of the control plane before 1.5, no longer read: write reconciler.workers
