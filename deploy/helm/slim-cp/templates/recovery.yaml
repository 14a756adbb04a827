{{- /* Runs "cluster recover" on the volume of a stopped replica. A Job cannot change, so each has its own name. */}}
{{- with (.Values.recovery).replica }}
{{- $name := include "slim-cp.name" $ }}
{{- if not (regexMatch (printf "^%s-[0-8]$" (regexQuoteMeta $name)) (toString .)) }}
{{- fail (printf "recovery.replica: accepted: the name of a pod, such as %s-0" $name) }}
{{- end }}
{{- if int $.Values.replicaCount }}
{{- fail "recovery.replica: it needs replicaCount 0. After a recovery, set it to \"\"" }}
{{- end }}
{{- if lookup "v1" "Pod" $.Release.Namespace . }}
{{- fail (printf "recovery.replica: the pod %s still exists: first upgrade with replicaCount 0 alone, and wait until it is gone" .) }}
{{- end }}
{{- $confirmed := eq (toString $.Values.recovery.confirm) "true" }}
{{- $args := ternary (list "cluster" "recover" "--yes") (list "cluster" "recover") $confirmed }}
{{- $volume := dict "persistentVolumeClaim" (dict "claimName" (print "data-" .)) -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "slim-cp.metadata" (list $ (print (ternary "-recover" "-inspect" $confirmed) (trimPrefix $name .))) | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{ include "slim-cp.commandLabels" $ }}
    spec: {{- include "slim-cp.commandPod" (list $ . $args $volume) | nindent 6 }}
{{- /*
"helm rollback" after a recovery would stop all pods and recover again, while the others hold a quorum
of their own. A rollback renders nothing, so a hook that Kubernetes refuses is the only way to stop it.
*/}}
{{- if and $confirmed $.Release.IsUpgrade }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: This revision would stop all pods and recover again. Roll back to the deployed one of helm history
  namespace: {{ $.Release.Namespace | quote }}
  annotations: {helm.sh/hook: pre-rollback}
{{- end }}
{{- end }}
