# One replica on upstream's volume.
replicaCount: 1
persistence: {existingClaim: slim-control-db}
