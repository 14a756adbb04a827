{{- range $side, $ports := include "slim-cp.ports" . | fromYaml }}
{{- $key := print "ingress" (title $side) }}
{{- $ingress := get $.Values $key }}
{{- if $ingress.enabled }}
{{- $wanted := $ingress.servicePort | default (first $ports).name | toString }}
{{- $port := 0 }}
{{- range $ports }}{{ if has $wanted (list .name (toString .port)) }}{{ $port = .port }}{{ end }}{{ end }}
{{- if not $port }}{{ fail (printf "%s.servicePort: service.%s has no port %q" $key $side $wanted) }}{{ end }}
{{- if not $ingress.hosts }}{{ fail (printf "%s.hosts: name at least one host" $key) }}{{ end }}
{{- $annotations := $ingress.annotations | default dict | deepCopy }}
{{- with $ingress.basicAuth }}
{{- if .enabled }}
{{- $_ := merge $annotations (dict
  "nginx.ingress.kubernetes.io/auth-type" "basic"
  "nginx.ingress.kubernetes.io/auth-realm" .realm
  "nginx.ingress.kubernetes.io/auth-secret" (required (print $key ".basicAuth.existingBasicAuthSecret: name a Secret") .existingBasicAuthSecret)) }}
{{- end }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "slim-cp.metadata" (list $ (print "-" $side)) | nindent 2 }}
  annotations: {{ include "slim-cp.texts" $annotations }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tls }}
  tls: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range $ingress.hosts }}
    - host: {{ quote .host }}
      http:
        paths:
          {{- range .paths | default (list (dict "path" "/")) }}
          - path: {{ quote .path }}
            pathType: {{ .pathType | default "Prefix" }}
            backend: {service: {name: {{ include "slim-cp.name" $ }}, port: {number: {{ $port }}}}}
          {{- end }}
    {{- end }}
{{- end }}
{{- end }}
