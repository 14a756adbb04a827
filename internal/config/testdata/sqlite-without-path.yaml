database: {type: sqlite, path: ""}
# error: 1: database.path: value "": accepted: the path of a file
