southbound: {endpoint: "0.0.0.0:20052", tls: {insecure: true}}
reconciler:
  max_requeues: 9
  max_parallel_runs: 500
topology:
  links:
    - domain: "*"
      neighbors: ["*"]
# warning: 4: reconciler.max_parallel_runs: unknown key, ignored
