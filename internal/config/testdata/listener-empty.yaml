northbound: {tls: {insecure: true}}
# error: 1: northbound.endpoint: missing: accepted: IP:PORT, [IPv6]:PORT, HOST:PORT or unix:///PATH, with or without http:// or https:// in front
