southbound: 0.0.0.0:20052
# error: 1: southbound: a single value: accepted: a listener {endpoint: …, tls: …}, or a list of them
