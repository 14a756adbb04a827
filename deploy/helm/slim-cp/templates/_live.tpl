{{/*
What Kubernetes says of the release before an upgrade. With "helm template" the answers are empty.
The root keeps the result, so that all checks see the same moment.

"replicas" is the StatefulSet's count, and "ready" says whether any pod is. "pods"
has an entry for each pod that may hold a member:

  name, spec   of the pod; the spec is empty if there is no pod
  ready        it is ready and not being deleted
  pending      it has not started
  member       it counts for the quorum, as far as Kubernetes can tell

Scaling down removes no member. So after 3 -> 0 the annotation slim-cp/members still says 3, and each
of these three counts while its claim exists. A replica that was removed exits with 10.
*/}}
{{- define "slim-cp.live" -}}
{{- if not .slimLive }}
{{- $name := include "slim-cp.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $replicas := int ($set.spec).replicas }}
{{- $pods := list }}
{{- $anyReady := false }}
{{- range until (int (max $replicas (get (($set.metadata).annotations | default dict) "slim-cp/members" | int))) }}
  {{- $podName := printf "%s-%d" $name . }}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace $podName }}
  {{- $ready := false }}
  {{- range ($pod.status).conditions }}
    {{- if and (eq .type "Ready") (eq .status "True") }}{{ $ready = not $pod.metadata.deletionTimestamp }}{{ end }}
  {{- end }}
  {{- $anyReady = or $anyReady $ready }}
  {{- $removed := false }}
  {{- range ($pod.status).containerStatuses }}
    {{- $end := (.state).terminated | default (.lastState).terminated }}
    {{- if and (eq .name "slim-cp") (not $ready) (eq (int ($end).exitCode) 10) }}{{ $removed = true }}{{ end }}
  {{- end }}
  {{- $exists := or $pod (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (print "data-" $podName)) }}
  {{- $pods = append $pods (dict "name" $podName "spec" ($pod.spec | default dict) "ready" $ready
    "pending" (eq (toString ($pod.status).phase) "Pending") "member" (and (not (empty $exists)) (not $removed))) }}
{{- end }}
{{- $_ := set . "slimLive" (toJson (dict "replicas" $replicas "ready" $anyReady "pods" $pods)) }}
{{- end }}
{{- .slimLive }}
{{- end }}

{{/*
How many pods may hold a member after this upgrade. If the pods that are to go are down and another
is ready, the cluster has shown that it does not need them.
*/}}
{{- define "slim-cp.membersAfter" -}}
{{- $wanted := int .Values.replicaCount }}
{{- $members := $wanted }}
{{- $readyUpTo := 0 }}
{{- $live := include "slim-cp.live" . | fromJson }}
{{- range $i, $pod := $live.pods }}
  {{- if $pod.member }}{{ $members = max $members (add1 $i) }}{{ end }}
  {{- if $pod.ready }}{{ $readyUpTo = add1 $i }}{{ end }}
{{- end }}
{{- if and $readyUpTo (le $readyUpTo $wanted) (lt $wanted (int $live.replicas)) }}{{ $wanted }}{{ else }}{{ $members }}{{ end }}
{{- end }}
