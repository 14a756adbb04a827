# Your own values for the chart slim-site. "slim-cp group join" never changes this file.
#
# networkPolicy:
#   applications: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: agents}}}]
# sidecar:
#   resources: {requests: {cpu: 500m}}
