database: {type: raft}
# error: 1: database.path: missing: accepted: the path of a directory
