# The fast profile of a node: ../node/node.yaml, which explains the keys, with shorter times.
# Use it together with slim-cp.yaml of this folder.
runtime: {n_cores: 1}
services:
  slim/0:
    node_id: node-1
    domain_name: berlin
    dataplane:
      # Without max_connection_age, a listener cuts each connection after two hours.
      servers:
        - endpoint: "0.0.0.0:46357"
          tls: {insecure: true}
          keepalive: {max_connection_age: 100y, time: 1s, timeout: 2s}
        - endpoint: "0.0.0.0:46359"
          tls: {source: {type: file, cert: /etc/slim/node.pem, key: /etc/slim/node.key}}
          keepalive: {max_connection_age: 100y, time: 1s, timeout: 2s}
          metadata: {external_endpoint: "node-1.berlin.example:46359"}
    peers:
      discovery:
        type: static
        peers:
          - node_id: node-2
            endpoint: "http://node-2.berlin.example:46357"
            tls: {insecure: true}
            keepalive: {http2_keepalive: 1s, timeout: 2s, keep_alive_while_idle: true, tcp_keepalive: 10s}
    controller:
      clients:
        - endpoint: "https://slim-cp.example.org:50052"
          tls: {ca_source: {type: file, path: /etc/slim/ca.pem}}
          connect_timeout: 3s
          # After a lost stream, the links that the node has dialled are down for this wait: 100 ms at first, 2 s at most.
          backoff: {type: exponential, base: 2, factor: 6, max_delay: 2s, jitter: false}
          keepalive: {http2_keepalive: 2s, timeout: 2s, keep_alive_while_idle: true, tcp_keepalive: 10s}
      outbound_clients:
        - endpoint: ""
          tls: {ca_source: {type: file, path: /etc/slim/ca.pem}}
          connect_timeout: 1s
          backoff: {type: fixed_interval, interval: 200ms, max_attempts: 1}
