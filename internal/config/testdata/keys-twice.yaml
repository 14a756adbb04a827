database: {type: in_memory}
topology: {}
database: {type: in_memory}
reconciler: {workers: 1, workers: 2}
# error: 3: database: the key is there twice, first on line 1
# error: 4: reconciler.workers: the key is there twice, first on line 4
