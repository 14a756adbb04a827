database: {path: /x}
# error: 1: database.type: missing: accepted: in_memory, inmemory, raft, sqlite
