northbound:
  - {endpoint: "127.0.0.1:20051", tls: {insecure: true}}
  - {endpoint: "unix:///run/a.sock", tls: {insecure: true}}
southbound:
  - {endpoint: "http://127.0.0.1:20051", tls: {insecure: true}}
  - {endpoint: "unix:/run/a.sock", tls: {insecure: true}}
  - {endpoint: "127.0.0.1:0", tls: {insecure: true}}
  - {endpoint: "127.0.0.1:0", tls: {insecure: true}}
# error: 5: southbound[0].endpoint: value "127.0.0.1:20051": the same endpoint as northbound[0].endpoint (line 2): accepted: each endpoint once
# error: 6: southbound[1].endpoint: value "unix:///run/a.sock": the same endpoint as northbound[1].endpoint (line 3): accepted: each endpoint once
