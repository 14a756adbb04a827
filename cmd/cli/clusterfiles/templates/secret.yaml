# "slim-cp config generate" writes this file from replicas/pods. It holds keys.
apiVersion: v1
kind: Secret
metadata: {name: slim-control-keys, namespace: "{{.Namespace}}"}
data:
{{- range $name, $content := .Data}}
  {{$name}}: {{$content}}
{{- end}}
