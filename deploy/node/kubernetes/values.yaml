# Values for upstream's node chart, v2.2.0, whose pods get a sidecar by kustomization.yaml.
slim:
  image: {tag: 3.6.1} # The chart's default is a 2.x.
  # The chart's controller server takes commands from anybody, so it is closed.
  service: {control: []}
  config:
    tracing: {log_level: info}
    services:
      slim/0:
        domain_name: berlin
        dataplane:
          servers:
            - endpoint: "0.0.0.0:46357"
              tls: {insecure: true}
              keepalive: {max_connection_age: 100y, time: 5s, timeout: 5s}
        controller:
          servers: []
          clients:
            - endpoint: "https://127.0.0.1:46360"
              tls:
                ca_source: {type: file, path: /var/lib/slim-cp-sidecar/ca.pem}
                source: {type: file, cert: /var/lib/slim-cp-sidecar/node.pem, key: /var/lib/slim-cp-sidecar/node.key}
              backoff: {type: fixed_interval, interval: 200ms}
              proxy: {url: ""} # Otherwise HTTPS_PROXY would apply to the sidecar too.
          outbound_clients:
            - endpoint: ""
              connect_timeout: 2s
              backoff: {type: fixed_interval, interval: 500ms, max_attempts: 2}
# Through this group the node reads the certificates that the sidecar makes.
podSecurityContext: {fsGroup: 65532}
