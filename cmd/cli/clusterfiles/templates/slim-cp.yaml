# The replica {{.Name}}. This folder belongs at /etc/slim-cp on {{.Host}}.
# "slim-cp config generate" updates this file until you edit it. 0.0.0.0 includes IPv6.
northbound:
  endpoint: "0.0.0.0:50051"
  tls:
    source: {type: file, cert: {{.KeysAt}}/server.pem, key: {{.KeysAt}}/server.key}
    client_ca: {type: file, path: {{.KeysAt}}/operator-ca.pem}
{{- if .HasLocalSocket}}
# Root needs no credentials for commands on this machine.
local_socket: "unix:///run/slim-cp/api.sock"
{{- end}}
southbound:
  endpoint: "0.0.0.0:50052"
  tls:
    source: {type: file, cert: {{.KeysAt}}/server.pem, key: {{.KeysAt}}/server.key}
cluster:
  name: "{{.Name}}"
  data_dir: /var/lib/slim-cp
  endpoint: "0.0.0.0:50053"
  advertise: "{{.Advertise}}"
{{- if .SiteAddress}}
  # Sidecars learn this address, and try it when those of their own file fail.
  site_address: "{{.SiteAddress}}"
{{- end}}
  tls:
    source: {type: file, cert: {{.KeysAt}}/cluster.pem, key: {{.KeysAt}}/cluster.key}
    client_ca: {type: file, path: {{.KeysAt}}/cluster-ca.pem}
    peer_identity: {mode: {{if .SharesKey}}"off"{{else}}require{{end}}}
  # A new cluster forms only if all these replicas answer, and none of them is a member of one.
  bootstrap_expect: {{len .Join}}
  strict_init: true
  join:
{{- range .Join}}
    - "{{.}}"
{{- end}}
admin:
  endpoint: "0.0.0.0:50054"
encryption:
  keys:
{{- range .Keys}}
    - "${file:{{$.KeysAt}}/{{.}}}"
{{- end}}
# No stranger can register, even before fleet.yaml is applied.
topology:
  registration_auth: {type: shared_secret}
