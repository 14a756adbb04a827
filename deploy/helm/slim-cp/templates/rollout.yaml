{{- /*
The StatefulSet controller replaces pods from the last to the first, and with parallel pods it
does so while an earlier one is down. No disruption budget holds it back, so the upgrade must
not begin. If no pod is ready, there is no quorum to lose. Pods beyond replicaCount do not
count: they have been removed from the cluster, and are not ready for that reason.
*/}}
{{- $name := include "slim-cp.name" . }}
{{- if and .Release.IsUpgrade (not .Values.upgradeWithPodsDown) (ne (toString (.Values.updateStrategy).type) "OnDelete") }}
{{- $replicas := int (min (int ((lookup "apps/v1" "StatefulSet" .Release.Namespace $name).spec).replicas) (int .Values.replicaCount)) }}
{{- $down := list }}
{{- range until $replicas }}
  {{- $podName := printf "%s-%d" $name . }}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace $podName }}
  {{- $ready := false }}
  {{- range ($pod.status).conditions }}{{ if and (eq .type "Ready") (eq .status "True") }}{{ $ready = true }}{{ end }}{{ end }}
  {{- if or (not $ready) ($pod.metadata).deletionTimestamp }}{{ $down = append $down $podName }}{{ end }}
{{- end }}
{{- if and $down (lt (len $down) $replicas) }}
{{- fail (printf "not ready: %s. The rollout would stop a healthy pod too, and could lose the quorum. Repair the pod first, or set updateStrategy.type=OnDelete and delete the pods yourself, or set upgradeWithPodsDown=true" (join ", " $down)) }}
{{- end }}
{{- end }}
