database: {type: postgres, path: /x}
# error: 1: database.type: value "postgres": accepted: in_memory, inmemory, raft, sqlite
