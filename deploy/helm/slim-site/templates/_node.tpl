{{/*
The node's file, with the user's settings. A user's list of listeners replaces the chart's, so each gets
max_connection_age unless it has one. It would otherwise cut every connection after two hours.
*/}}
{{- define "slim-site.nodeFile" -}}
{{- $file := mergeOverwrite (include "slim-site.nodeDefaults" . | fromYaml) (deepCopy (.Values.node.config | default dict)) }}
{{- range $service := $file.services }}
{{- range $listener := (($service).dataplane).servers }}
{{- $_ := set $listener "keepalive" (merge ($listener.keepalive | default dict) (dict "max_connection_age" "100y")) }}
{{- end }}
{{- end -}}
{{ toYaml $file }}
{{- end }}

{{/* It is the file that "group join" writes for a machine, with peers and threads. */}}
{{- define "slim-site.nodeDefaults" -}}
{{- $links := .Values.links }}
{{- $dir := "/var/lib/slim-cp-sidecar" -}}
tracing: {log_level: info}
runtime: {n_cores: {{ int .Values.node.threads }}}
services:
  slim/0:
    node_id: ${env:POD_NAME}
    domain_name: {{ required `group: give the file site-values.yaml of "slim-cp group join --kubernetes"` .Values.group | quote }}
    peers:
      topology: full_mesh
      discovery:
        type: kubernetes
        namespace: {{ .Release.Namespace | quote }}
        service_name: {{ include "slim-site.name" . | quote }}
        port: {{ include "slim-site.port" .Values.node.listen }}
    dataplane:
      servers:
        - endpoint: {{ if include "slim-site.isClosed" . }}"127.0.0.1:{{ include "slim-site.port" .Values.node.listen }}"{{ else }}{{ quote .Values.node.listen }}{{ end }}
          tls: {insecure: true}
          keepalive: {max_connection_age: 100y, time: 5s, timeout: 5s}
        {{- if and $links.externalEndpoint $links.certificateSecret }}
        - endpoint: "{{ ternary "[::]" "0.0.0.0" (hasPrefix "[" $links.externalEndpoint) }}:{{ int $links.port }}"
          tls: {source: {type: file, cert: /etc/slim/node.pem, key: /etc/slim/node.key}}
          keepalive: {max_connection_age: 100y, time: 5s, timeout: 5s}
          metadata: {external_endpoint: {{ quote $links.externalEndpoint }}}
        {{- else if $links.externalEndpoint }}
        - endpoint: {{ quote $links.nodeListen }}
          tls: {insecure: true}
          keepalive: {max_connection_age: 100y, time: 5s, timeout: 5s}
          metadata: {external_endpoint: {{ quote $links.externalEndpoint }}, client_config: {tls: {insecure: false}}}
        {{- end }}
    controller:
      servers: []
      clients:
        - endpoint: https://127.0.0.1:46360
          tls:
            ca_source: {type: file, path: {{ $dir }}/ca.pem}
            source: {type: file, cert: {{ $dir }}/node.pem, key: {{ $dir }}/node.key}
          backoff: {type: fixed_interval, interval: 200ms}
          proxy: {url: ""}
      outbound_clients:
        - endpoint: ""
          tls:
            ca_source: {type: file, path: {{ $dir }}/neighbours.pem}
            source: {type: file, cert: {{ $dir }}/link.pem, key: {{ $dir }}/link.key}
            include_system_ca_certs_pool: {{ $links.trustSystemCAs }}
          {{- if $links.tunnel }}
          proxy: {url: "http://127.0.0.1:46360"}
          {{- end }}
          connect_timeout: 2s
          backoff: {type: fixed_interval, interval: 500ms, max_attempts: 2}
{{- end }}
