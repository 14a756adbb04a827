snapshots: {size: 5Gi, storageClass: other-disks}
config: {cluster: {snapshots: {retain: 5}}}
resources: {limits: {memory: 100Mi}} # It is below the default request.
