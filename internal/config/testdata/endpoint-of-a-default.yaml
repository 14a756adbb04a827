southbound: {endpoint: "0.0.0.0:50051", tls: {insecure: true}}
# error: 1: southbound.endpoint: value "0.0.0.0:50051": the same endpoint as northbound (the default): accepted: each endpoint once
