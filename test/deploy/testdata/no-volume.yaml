# One replica that forgets, as upstream's chart documents it.
replicaCount: 1
persistence: {enabled: false}
config: {database: {type: inmemory}, cluster: {insecure: true}}
