{{- $name := include "slim-cp.name" . }}
{{- $selector := include "slim-cp.selector" . | fromYaml }}
{{- $persistence := .Values.persistence }}
{{- $snapshots := .Values.snapshots | default dict }}
{{- $claims := list }}
{{- if and $persistence.enabled (not $persistence.existingClaim) }}
{{- $claims = append $claims (merge (dict "name" "data") $persistence) }}
{{- end }}
{{- if $snapshots.size }}
{{- $claims = append $claims (merge (dict "name" "snapshots" "accessModes" (list "ReadWriteOnce")) $snapshots) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "slim-cp.metadata" (list . "") | nindent 2 }}
  annotations: {slim-cp/members: {{ include "slim-cp.membersAfter" . | quote }}}
spec:
  serviceName: {{ $name }}-replicas
  replicas: {{ .Values.replicaCount }}
  podManagementPolicy: Parallel # no replica is ready before there is a cluster
  minReadySeconds: 15           # by a probe of your own, a new replica is ready 10 s before it votes
  {{- with .Values.updateStrategy }}
  updateStrategy: {{ toJson . }}
  {{- end }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (dict) $selector (.Values.podLabels | default dict) | include "slim-cp.texts" }}
      {{- $checksums := dict "checksum/config" (include "slim-cp.config" . | sha256sum) }}
      {{- /* A platform gives the role of a service account only to new pods. */}}
      {{- with .Values.serviceAccount.annotations }}{{ $_ := set $checksums "checksum/service-account" (toJson . | sha256sum) }}{{ end }}
      annotations: {{ merge $checksums (.Values.podAnnotations | default dict) | include "slim-cp.texts" }}
    spec: {{- include "slim-cp.pod" . | nindent 6 }}
  {{- with $claims }}
  volumeClaimTemplates:
    {{- range . }}
    - metadata: {name: {{ .name }}}
      spec:
        accessModes: {{ toJson .accessModes }}
        resources: {requests: {storage: {{ quote .size }}}}
        {{- with .storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
    {{- end }}
  {{- end }}
