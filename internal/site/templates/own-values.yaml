# Your own values for the chart slim-site. "slim-cp group join" never changes this file.
#
# replicaCount: 1
# sidecar:
#   resources: {requests: {cpu: 500m}}
