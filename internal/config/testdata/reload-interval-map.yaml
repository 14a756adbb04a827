southbound: {endpoint: "0.0.0.0:20052", tls: {insecure: true, reload_interval: {secs: 60, nanos: 500}}}
