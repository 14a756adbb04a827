replicaCount: 0
recovery: {replica: slim-control-1, confirm: true}
