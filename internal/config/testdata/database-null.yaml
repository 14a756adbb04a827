database:
# error: 1: database: no value: accepted: a map with the key type: in_memory, inmemory, raft, sqlite
