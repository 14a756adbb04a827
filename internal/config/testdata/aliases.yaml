northbound: {endpoint: "0.0.0.0:20051", tls: &plain {insecure: true}}
southbound: {endpoint: "0.0.0.0:20052", tls: *plain}
