reconciler: {max_requeues: "${env:PLANE_DIR}"}
database: {type: "${env:PLANE_DIR}"}
# error: 1: reconciler.max_requeues: value "${env:PLANE_DIR}": accepted: a whole number from 0 to 2147483647
# error: 2: database.type: value "${env:PLANE_DIR}": accepted: in_memory, inmemory, raft, sqlite
