{{/* These are the labels of upstream's chart, so that a release can adopt the pods of that one. */}}
{{- define "slim-site.selector" -}}
{{ dict "app.kubernetes.io/name" "slim" "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- end }}

{{/* The metadata of an object. Takes the root and a suffix for the name. */}}
{{- define "slim-site.metadata" -}}
{{- $root := first . -}}
{{- $labels := dict "app.kubernetes.io/version" $root.Chart.AppVersion "app.kubernetes.io/managed-by" $root.Release.Service -}}
name: {{ print $root.Release.Name (last .) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{ include "slim-site.selector" $root | fromJson | merge $labels | toJson }}
{{- end }}

{{/* The port of HOST:PORT. */}}
{{- define "slim-site.port" -}}
{{ splitList ":" . | last | atoi }}
{{- end }}
