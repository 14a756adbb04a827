# "slim-cp group invite" puts these into an invitation: the addresses that sites dial, and their CA.
addresses:
{{- range .Addresses}}
  - "{{.}}"
{{- end}}
ca_file: ca.pem
