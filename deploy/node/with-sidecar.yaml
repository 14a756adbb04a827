# node.yaml for a node whose control plane is its sidecar. Start "slim-cp sidecar" first, with sidecar.yaml.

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
      clients:
        - endpoint: "https://127.0.0.1:46360"
          tls:
            ca_source: {type: file, path: /var/lib/slim-cp-sidecar/ca.pem}
            source: {type: file, cert: /var/lib/slim-cp-sidecar/node.pem, key: /var/lib/slim-cp-sidecar/node.key}
          # The node finds a sidecar that has restarted within this time.
          backoff: {type: fixed_interval, interval: 200ms}
          proxy: {url: ""} # Otherwise HTTPS_PROXY would apply to the sidecar too.
      # The entry without an endpoint holds for every link. A node takes no command while
      # it dials, and by default it dials for ever. slim-cp's enforce_node_connection.backoff
      # would lift this bound again.
      outbound_clients:
        - endpoint: ""
          tls: {ca_source: {type: file, path: /etc/slim/ca.pem}}
          connect_timeout: 2s
          backoff: {type: fixed_interval, interval: 500ms, max_attempts: 2}
