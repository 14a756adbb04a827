{{- /* These checks refuse an upgrade that would cost the quorum. They render nothing. */}}
{{- if .Release.IsUpgrade }}
{{- $name := include "slim-cp.name" . }}
{{- $live := include "slim-cp.live" . | fromJson }}
{{- $wanted := int .Values.replicaCount }}

{{- /*
Under another name, Helm would delete the replicas and start an empty cluster. Under another selector,
Kubernetes would refuse the StatefulSet but take the Services, which then lead to no pod.
*/}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
  {{- $ofRelease := eq (get (.metadata.annotations | default dict) "meta.helm.sh/release-name") $.Release.Name }}
  {{- $ofChart := and (eq (first .spec.template.spec.containers).name "slim-cp") (eq .spec.serviceName (print .metadata.name "-replicas")) }}
  {{- if and $ofRelease $ofChart (ne .metadata.name $name) (not $live.pods) }}
    {{- fail (printf "fullnameOverride: %s would replace the cluster %s by an empty one: keep the name, or uninstall the release first" $name .metadata.name) }}
  {{- end }}
  {{- if and (eq .metadata.name $name) (not (deepEqual .spec.selector.matchLabels (include "slim-cp.selector" $ | fromYaml))) }}
    {{- fail (printf "nameOverride: Kubernetes does not let it change: set it to %s" (get .spec.selector.matchLabels "app.kubernetes.io/name")) }}
  {{- end }}
{{- end }}

{{- /* In another directory each replica would start empty. When the value is corrected, its old data is of no use. */}}
{{- $dataDir := (include "slim-cp.config" . | fromYaml).cluster.data_dir }}
{{- $dataDirs := list }}
{{- range $live.pods }}
  {{- if and .ready (gt (len $live.pods) 1) }}
    {{- range .spec.volumes }}
      {{- if eq .name "config" }}
        {{- range (lookup "v1" "ConfigMap" $.Release.Namespace .configMap.name).data }}{{ $dataDirs = append $dataDirs (fromYaml .).cluster.data_dir }}{{ end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if and $dataDirs (not (has $dataDir $dataDirs)) }}
  {{- fail (printf "config.database: the replicas keep their state in %s, and would start empty in %s: keep its type and path" (first $dataDirs) $dataDir) }}
{{- end }}

{{- /*
A recovery leaves the other volumes as they are. Two of them would elect a leader of their own behind the
same Service. So the Job that has recovered a replica stays until the claims that it found are gone.
*/}}
{{- $recovery := .Values.recovery | default dict }}
{{- range $i, $survivor := $live.pods }}
  {{- $job := lookup "batch/v1" "Job" $.Release.Namespace (printf "%s-recover-%d" $name $i) }}
  {{- $stays := and (eq (toString $recovery.replica) $survivor.name) (eq (toString $recovery.confirm) "true") }}
  {{- if and $job $survivor.member (not ($job.status).failed) (not $stays) }}
    {{- $old := list }}
    {{- range without $live.pods $survivor }}
      {{- with (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (print "data-" .name)).metadata }}
        {{- if and (not .deletionTimestamp) (le .creationTimestamp $job.metadata.creationTimestamp) }}{{ $old = append $old .name }}{{ end }}
      {{- end }}
    {{- end }}
    {{- with $old }}
      {{- fail (printf "%s was recovered, and the other volumes would form a second cluster: first run: kubectl -n %s delete pvc %s" $survivor.name $.Release.Namespace (join " " .)) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Most members must stay. An installation that has found no room for its pods has no quorum to lose. */}}
{{- $anyPending := false }}
{{- $members := 0 }}
{{- $staying := 0 }}
{{- $going := list }}
{{- range $i, $pod := $live.pods }}
  {{- $anyPending = or $anyPending $pod.pending }}
  {{- if $pod.member }}
    {{- $members = add1 $members }}
    {{- if lt $i $wanted }}{{ $staying = add1 $staying }}{{ else }}{{ $going = prepend $going $pod.name }}{{ end }}
  {{- end }}
{{- end }}
{{- $replicas := int $live.replicas }}
{{- $leavesMembers := gt (include "slim-cp.membersAfter" . | int) $wanted }}
{{- $scalesDown := and $wanted (or (lt $wanted $replicas) (not $replicas)) }}
{{- if and $scalesDown $leavesMembers (le (mul $staying 2) $members) (or $live.ready (not $anyPending)) }}
  {{- fail (printf "replicaCount: %d of %d members are no quorum. First run \"slim-cp cluster remove\" for %s, and wait until they have stopped. If a removed replica has no pod, delete its claim" $staying $members (join ", " $going)) }}
{{- end }}

{{- /*
The StatefulSet controller replaces pods from the last to the first, and waits for each. With parallel
pods it does not look at the earlier ones, and no disruption budget holds it back. So if only pod 2 is
down, as after a mistake in the values, pod 2 is mended before another one stops. If pod 0 is down, pod 2
stops too. Pods beyond replicaCount do not count, and no pod may be missing when members go.
*/}}
{{- if not (or .Values.upgradeWithPodsDown (eq (toString (.Values.updateStrategy).type) "OnDelete")) }}
  {{- $down := list }}
  {{- $endangers := false }}
  {{- range slice $live.pods 0 (min $replicas $wanted) }}
    {{- if not .ready }}{{ $down = append $down .name }}{{ else if $down }}{{ $endangers = true }}{{ end }}
  {{- end }}
  {{- if or $endangers (and $scalesDown $leavesMembers $down $live.ready) }}
    {{- fail (printf "not ready: %s. The rollout would stop a healthy pod too, and could lose the quorum. Repair the pod first, or set updateStrategy.type=OnDelete and delete the pods yourself, or set upgradeWithPodsDown=true" (join ", " $down)) }}
  {{- end }}
{{- end }}
{{- end }}
