{{- include "slim-cp.check" . }}
{{- $name := include "slim-cp.name" . }}
{{- $config := include "slim-cp.config" . | fromYaml }}
{{- $join := list }}
{{- range until (int .Values.replicaCount) }}
{{- $join = append $join (printf "%s-%d.%s:50053" $name . (include "slim-cp.domain" $)) }}
{{- end }}
{{- $_ := merge $config.cluster (dict "join" $join "bootstrap_expect" (len $join)) -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "slim-cp.metadata" (list . "") | nindent 2 }}
data:
  {{ include "slim-cp.configFile" (list . (print $name "-0")) }}: |
    {{- toYaml $config | nindent 4 }}
