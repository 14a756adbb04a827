{{- if .Values.podDisruptionBudget.enabled -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "slim-site.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # The pod of a stalled rollout must not hold up a drain.
  selector: {matchLabels: {{ include "slim-site.selector" . }}}
{{- end }}
