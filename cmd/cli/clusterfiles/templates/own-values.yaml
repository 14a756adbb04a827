# Your own values for the chart slim-cp. "slim-cp config generate" never changes this file.
# Settings of the replicas belong into all-replicas.yaml.
#
# resources: {limits: {memory: 1Gi}}
# persistence: {storageClass: fast}
# snapshots: {storageClass: other-disks}
