{{if eq (len .Hubs) 1 -}}
# Every group is linked with the group "{{index .Hubs 0}}". After a change, run "slim-cp topology apply fleet.yaml".
topology:
  links: [{group: {{index .Scalars 0}}, neighbors: ["*"]}]
{{- else -}}
# Every group is linked with each hub. After a change, run "slim-cp topology apply fleet.yaml".
topology:
  links:
{{- range .Scalars}}
    - {group: {{.}}, neighbors: ["*"]}
{{- end}}
{{- end}}
  registration_auth: {type: shared_secret}
