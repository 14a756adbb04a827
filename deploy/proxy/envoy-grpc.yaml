# Envoy ends the TLS of the nodes, and speaks gRPC over TLS to the replicas.
# This can lose nodes before 3.6.1: read "Proxies that terminate TLS" in docs/variations.md.
static_resources:
  listeners:
    - name: nodes
      address: {socket_address: {address: 0.0.0.0, port_value: 50052}}
      filter_chains:
        - transport_socket:
            name: envoy.transport_sockets.tls
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
              common_tls_context:
                alpn_protocols: [h2]
                tls_certificates:
                  - certificate_chain: {filename: /etc/envoy/proxy.pem}
                    private_key: {filename: /etc/envoy/proxy.key}
          filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: nodes
                stream_idle_timeout: 120s
                route_config:
                  virtual_hosts:
                    - name: replicas
                      domains: ["*"]
                      routes:
                        - match: {prefix: /}
                          route:
                            cluster: replicas
                            timeout: 0s # the stream of a node is one request that lasts for weeks
                            retry_policy:
                              retry_on: connect-failure,refused-stream,reset
                              num_retries: 5
                              host_selection_retry_max_attempts: 5
                              retry_host_predicate:
                                - name: envoy.retry_host_predicates.previous_hosts
                                  typed_config:
                                    "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
                http_filters:
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
    - name: replicas
      type: STRICT_DNS
      connect_timeout: 1s
      load_assignment:
        cluster_name: replicas
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: cp-1.example.org, port_value: 50052}}}
              - endpoint: {address: {socket_address: {address: cp-2.example.org, port_value: 50052}}}
              - endpoint: {address: {socket_address: {address: cp-3.example.org, port_value: 50052}}}
      # By default Envoy turns away the 1025th node, and the fourth that needs a retry.
      circuit_breakers:
        thresholds:
          - {max_connections: 65536, max_pending_requests: 65536, max_requests: 65536, max_retries: 65536}
      health_checks:
        - {grpc_health_check: {}, interval: 1s, no_traffic_interval: 1s, timeout: 1s, unhealthy_threshold: 2, healthy_threshold: 1}
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          # A new connection for each stream: a replica turns nodes away by refusing connections.
          common_http_protocol_options: {max_requests_per_connection: 1}
          explicit_http_config:
            http2_protocol_options:
              connection_keepalive: {interval: 20s, timeout: 5s}
      transport_socket:
        name: envoy.transport_sockets.tls
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
          sni: slim-cp.example.org
          common_tls_context:
            alpn_protocols: [h2]
            tls_params: {tls_maximum_protocol_version: TLSv1_3}
            validation_context:
              trusted_ca: {filename: /etc/envoy/ca.pem}
              match_typed_subject_alt_names:
                - {san_type: DNS, matcher: {exact: slim-cp.example.org}}
