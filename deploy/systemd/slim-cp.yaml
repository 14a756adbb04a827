# One replica that only this machine can reach. Every user of the machine can administer it.
# For three replicas, replace this file before the first start: see docs/deploy.md.
northbound: {endpoint: "127.0.0.1:50051", tls: {insecure: true}}
southbound: {endpoint: "127.0.0.1:50052", tls: {insecure: true}}
database: {type: raft, path: /var/lib/slim-cp}
topology: {links: [{group: "*", neighbors: ["*"]}]}
