{{- /*
A rollout stops at the first pod that fails, but Kubernetes also gives the new template to some pods that
are deleted meanwhile. So before an upgrade changes anything, a pod like the replicas checks the new file.
It also shows that the image, the Secrets and a machine exist. A revision that it has refused stays in
Helm's history, so it also runs before a rollback.

The check is left out if no pod runs that it could protect, or if it could fail with good values: the
replicas have injected containers, which may supply files, or the upgrade itself makes their Secret.
*/}}
{{- $live := include "slim-cp.live" . | fromJson }}
{{- $running := dict }}
{{- range $live.pods }}{{ if and .ready .spec.nodeName }}{{ $running = .spec }}{{ end }}{{ end }}
{{- $injected := or $running.initContainers (gt (len ($running.containers | default list)) 1) }}
{{- $secret := include "slim-cp.clusterSecret" . }}
{{- $makesSecret := and $secret (not .Values.tls.clusterSecret) (not (lookup "v1" "Secret" .Release.Namespace $secret)) }}
{{- $wanted := and (ne (toString .Values.preflight) "false") (gt (int $live.replicas) 1) (int .Values.replicaCount) }}
{{- if and $wanted $running (not $injected) (not $makesSecret) }}
{{- $name := include "slim-cp.name" . }}
{{- $pod := include "slim-cp.commandPod" (list . (print $name "-0") (list "config" "check") (dict "emptyDir" dict)) | fromYaml }}
{{- range $pod.volumes }}{{ if eq .name "config" }}{{ $_ := set .configMap "name" (print $name "-preflight") }}{{ end }}{{ end }}
{{- if .Values.serviceAccount.create }}{{ $_ := set $pod "serviceAccountName" ($running.serviceAccountName | default "default") }}{{ end }}
{{- /* Helm does not wait for the last preflight to go. One that never started would refuse the correction. */}}
{{- $_ := set $pod "terminationGracePeriodSeconds" 0 }}
{{- /* It keeps the limits, which may be the mistake, but needs no room for a further replica. */}}
{{- $_ = set (first $pod.containers).resources "requests" (dict "cpu" "10m" "memory" "32Mi") -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "slim-cp.metadata" (list . "-preflight") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data: {{- include "slim-cp.configData" . | nindent 2 }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-preflight
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "slim-cp.commandLabels" . }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec: {{- toYaml (set $pod "activeDeadlineSeconds" 120) | nindent 2 }}
{{- end }}
