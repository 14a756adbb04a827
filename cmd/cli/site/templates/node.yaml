services:
  slim/0:
{{- if not .Kubernetes}}
    node_id: {{quote .NodeID}}
{{- end}}
    domain_name: {{quote .Group}}
{{- if not .Sidecar}}
    auth: {type: shared_secret, secret: {{printf "${file:%s/secret}" .NodeDir | quote}}}
{{- end}}
    dataplane:
      # Without max_connection_age, a listener cuts each connection after two hours.
      servers:
        # Applications connect here.
        - endpoint: {{quote .Listen}}
          tls: {insecure: true}
          keepalive: {max_connection_age: 100y, time: 5s, timeout: 5s}
{{- if .LowLatency}}
        # Applications on this machine connect here, where no reply waits for an acknowledgement of TCP.
        - endpoint: {{quote .SocketEndpoint}}
          tls: {insecure: true}
          keepalive: {max_connection_age: 100y, time: 5s, timeout: 5s}
{{- end}}
{{- if .LinkListen}}
        # The sidecar checks the keys of other groups, and passes their links on to this listener.
        - endpoint: {{quote .LinkListen}}
          tls: {insecure: true}
          keepalive: {max_connection_age: 100y, time: 5s, timeout: 5s}
          metadata: {external_endpoint: {{quote .External}}, client_config: {tls: {insecure: false}}}
{{- else if .External}}
        # Other groups connect here, and so can strangers. The node reads the certificate only at its start.
        - endpoint: "{{.AnyAddress}}:{{.LinkPort}}"
          tls: {source: {type: file, cert: {{quote .CertFile}}, key: {{quote .KeyFile}}}}
          keepalive: {max_connection_age: 100y, time: 5s, timeout: 5s}
          metadata: {external_endpoint: {{quote .External}}}
{{- end}}
    controller:
      servers: []
      clients:
{{- if .Sidecar}}
        - endpoint: {{printf "https://%s" .Sidecar | quote}}
          tls:
            ca_source: {type: file, path: {{printf "%s/ca.pem" .SidecarDir | quote}}}
            source: {type: file, cert: {{printf "%s/node.pem" .SidecarDir | quote}}, key: {{printf "%s/node.key" .SidecarDir | quote}}}
          backoff: {type: fixed_interval, interval: 200ms}
          proxy: {url: ""} # Otherwise HTTPS_PROXY would apply to the sidecar too.
{{- else}}
        - endpoint: {{index .Addresses 0 | printf "https://%s" | quote}}
          tls: {{trust .Authorities .NodeDir "ca.pem"}}
          connect_timeout: 3s
          # After a lost stream, the links that the node has dialled are down for this wait: 100 ms at first, 2 s at most.
          backoff: {type: exponential, base: 2, factor: 6, max_delay: 2s, jitter: false}
          keepalive: {http2_keepalive: 5s, timeout: 3s, keep_alive_while_idle: true, tcp_keepalive: 10s}
{{- end}}
      # The entry without an endpoint holds for every link. By default a node dials for ever.
      outbound_clients:
        - endpoint: ""
{{- if .HasMTLS}}
          # The sidecar keeps these files up to date, and the node reads them whenever it dials.
          tls:
            ca_source: {type: file, path: {{printf "%s/neighbours.pem" .SidecarDir | quote}}}
            source: {type: file, cert: {{printf "%s/link.pem" .SidecarDir | quote}}, key: {{printf "%s/link.key" .SidecarDir | quote}}}
            include_system_ca_certs_pool: {{.TrustsSystemCAs}}
{{- else}}
          tls: {{trust .LinkAuthorities .NodeDir "link-ca.pem"}}
{{- end}}
{{- if .Tunnel}}
{{- if .LowLatency}}
          # The sidecar dials for the node, which would delay a reply by a round trip to the hub.
{{- else}}
          # The sidecar dials for the node, which knows neither a login in HTTPS_PROXY nor *.x in NO_PROXY.
{{- end}}
          proxy: {url: {{printf "http://%s" .Sidecar | quote}}}
{{- end}}
          connect_timeout: 2s
          backoff: {type: fixed_interval, interval: 500ms, max_attempts: 2}
