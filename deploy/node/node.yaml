# A SLIM 3.x node that notices dead connections and never dials without a bound.
# "make drills" runs its nodes with this file, and changes only names, addresses and paths.

# Peers with several threads can pause for 5 s on a busy machine. A node without peers does not need this line.
runtime: {n_cores: 1}
services:
  slim/0:
    node_id: node-1
    domain_name: berlin
    dataplane:
      # Without max_connection_age, a listener cuts each connection after two hours.
      servers:
        # Applications and peers connect here.
        - endpoint: "0.0.0.0:46357"
          tls: {insecure: true}
          keepalive: {max_connection_age: 100y, time: 5s, timeout: 5s}
        # Other groups connect here. Without a keepalive, the node keeps a silent link
        # for minutes, and with it the routes that it cannot delete.
        - endpoint: "0.0.0.0:46359"
          tls: {source: {type: file, cert: /etc/slim/node.pem, key: /etc/slim/node.key}}
          keepalive: {max_connection_age: 100y, time: 5s, timeout: 5s}
          metadata: {external_endpoint: "node-1.berlin.example:46359"}
    peers:
      discovery:
        type: static
        peers:
          # Without a keepalive, each new route waits 5 s for a peer that has lost power.
          - node_id: node-2
            endpoint: "http://node-2.berlin.example:46357"
            tls: {insecure: true}
            keepalive: {http2_keepalive: 5s, timeout: 5s, keep_alive_while_idle: true, tcp_keepalive: 10s}
    controller:
      # One entry stands for all replicas: a name with their addresses, or a load balancer.
      clients:
        - endpoint: "https://slim-cp.example.org:50052"
          tls: {ca_source: {type: file, path: /etc/slim/ca.pem}}
          connect_timeout: 3s
          # After a lost stream, the links that the node has dialled are down for this wait: 100 ms at first, 2 s at most.
          backoff: {type: exponential, base: 2, factor: 6, max_delay: 2s, jitter: false}
          keepalive: {http2_keepalive: 5s, timeout: 3s, keep_alive_while_idle: true, tcp_keepalive: 10s}
      # The entry without an endpoint holds for every link. A node takes no command while
      # it dials, and by default it dials for ever. slim-cp's enforce_node_connection.backoff
      # would lift this bound again.
      outbound_clients:
        - endpoint: ""
          tls: {ca_source: {type: file, path: /etc/slim/ca.pem}}
          connect_timeout: 2s
          backoff: {type: fixed_interval, interval: 500ms, max_attempts: 2}
