{{- /*
Argo CD renders without the cluster, so the checks of upstream-claim.yaml see no claim. It also ignores
Helm's annotation that keeps an object. There this Job makes the same checks. Argo CD runs it before it
applies or prunes anything, and stops if it fails.

A lookup of a list is empty only if no cluster is asked.
*/}}
{{- if and (not (lookup "apps/v1" "StatefulSet" .Release.Namespace "")) (ne (toString .Values.preflight) "false") }}
{{- $name := include "slim-cp.name" . }}
{{- $account := print $name "-claim" }}
{{- $claims := list (print $name "-db") (printf "data-%s-0" $name) }}
{{- $args := list "check-upstream-claim" .Release.Namespace (first $claims) }}
{{- if not (or .Values.persistence.existingClaim .Values.persistence.startEmpty) }}{{ $args = concat $args (list "--copy" (last $claims)) }}{{ end }}
{{- $replica := include "slim-cp.pod" . | fromYaml }}
{{- $container := pick (first $replica.containers) "name" "image" "imagePullPolicy" "securityContext" "terminationMessagePolicy" "resources" }}
{{- $_ := set $container "args" $args }}
{{- $_ = set $container.resources "requests" (dict "cpu" "10m" "memory" "32Mi") }}
{{- $pod := pick $replica "securityContext" "nodeSelector" "imagePullSecrets" "tolerations" "priorityClassName" }}
{{- $_ = set $pod "affinity" (omit $replica.affinity "podAntiAffinity") }}
{{- $pod = merge $pod (dict "serviceAccountName" $account "restartPolicy" "Never" "containers" (list $container)) }}
{{- $template := dict "metadata" (dict "labels" (include "slim-cp.commandLabels" . | fromYaml)) "spec" $pod }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $beforeJob := merge (dict "helm.sh/hook-weight" "-1") $hook -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "slim-cp.metadata" (list . "-claim") | nindent 2 }}
  annotations: {{- toYaml $beforeJob | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "slim-cp.metadata" (list . "-claim") | nindent 2 }}
  annotations: {{- toYaml $beforeJob | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: {{ toJson $claims }}, verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "slim-cp.metadata" (list . "-claim") | nindent 2 }}
  annotations: {{- toYaml $beforeJob | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}}
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* "kubectl apply" knows no hooks, and cannot change the pod of a Job. So another pod gets another name. */}}
  {{- include "slim-cp.metadata" (list . (print "-claim-" (toJson $template | sha256sum | trunc 4))) | nindent 2 }}
  annotations: {{- toYaml $hook | nindent 4 }}
spec:
  backoffLimit: 1
  activeDeadlineSeconds: 300
  ttlSecondsAfterFinished: 86400
  template: {{- toYaml $template | nindent 4 }}
{{- end }}
