{{/*
The configuration file, without the keys that depend on replicaCount. Each step takes the
root and the configuration, and changes the latter in place. The root keeps the result: the
templates in config may give another text each time, and the ConfigMap's name depends on it.
*/}}
{{- define "slim-cp.config" -}}
{{- if not .slimConfig }}
{{- $config := tpl (toYaml (.Values.config | default dict)) . | fromYaml }}
{{- with $config.Error }}{{ fail (printf "config: %s" .) }}{{ end }}
{{- range $step := list "oldKeys" "listeners" "cluster" }}
  {{- $_ := include (print "slim-cp.config." $step) (list $ $config) }}
{{- end }}
{{- $_ := set . "slimConfig" (toYaml $config) }}
{{- end }}
{{- .slimConfig }}
{{- end }}

{{/* The data of the ConfigMap: the whole file under its name. */}}
{{- define "slim-cp.configData" -}}
{{- $name := include "slim-cp.name" . }}
{{- $config := include "slim-cp.config" . | fromYaml }}
{{- $join := list }}
{{- range until (int .Values.replicaCount) }}
{{- $join = append $join (printf "%s-%d.%s:50053" $name . (include "slim-cp.domain" $)) }}
{{- end }}
{{- $_ := merge $config.cluster (dict "join" $join "bootstrap_expect" (len $join)) -}}
{{ include "slim-cp.configFile" (list . (print $name "-0")) }}: |
  {{- toYaml $config | nindent 2 }}
{{- end }}

{{/*
Each configuration has a ConfigMap of its own, so a pod keeps the file that it started with until the
rollout replaces it. The list of replicas is no part of the name: scaling restarts no pod.
*/}}
{{- define "slim-cp.configMap" -}}
{{ include "slim-cp.name" . }}-{{ print (include "slim-cp.configFile" (list . "pod")) (include "slim-cp.config" .) | sha256sum | trunc 10 }}
{{- end }}

{{/* Translates the values of upstream's older charts. */}}
{{- define "slim-cp.config.oldKeys" }}
{{ $config := last . }}
{{ range $key, $listener := pick $config "northbound" "southbound" }}
  {{ if and $listener (kindIs "map" $listener) }}
    {{ with $listener.httpPort }}
      {{ $_ := set $listener "endpoint" (printf "%s:%d" ($listener.httpHost | default "0.0.0.0") (int .)) }}
      {{ $listener = omit $listener "httpHost" "httpPort" }}
    {{ end }}
    {{ if ($listener.tls).useSpiffe }}
      {{ $agent := dict "type" "spire" }}
      {{ with ($listener.spire).socketPath }}{{ $_ := set $agent "socket_path" . }}{{ end }}
      {{ $listener = set (omit $listener "spire") "tls" (dict "source" $agent "client_ca" $agent) }}
    {{ else if not (omit $listener "endpoint") }}
      {{/* Plaintext was the default. Any other key might be a misspelled "tls". */}}
      {{ $_ := set $listener "tls" (dict "insecure" true) }}
    {{ end }}
    {{ $_ := set $config $key (list $listener) }}
  {{ end }}
{{ end }}
{{ with ($config.logging).level }}
  {{ $_ := merge (unset $config "logging") (dict "tracing" (dict "log_level" (lower .))) }}
{{ end }}
{{ with $reconciler := $config.reconciler }}
  {{ with .maxRequeues }}{{ $_ := set $reconciler "max_requeues" . }}{{ end }}
  {{ $_ := set $config "reconciler" (omit . "maxRequeues" "maxNumOfReconciles" "maxNumOfParallelReconciles") }}
{{ end }}
{{ end }}

{{- define "slim-cp.config.listeners" }}
{{ $values := (first .).Values }}
{{ $config := last . }}
{{ range $side, $ports := include "slim-cp.ports" (first .) | fromYaml }}
  {{ $defaults := list }}
  {{ range $ports }}
    {{ $defaults = append $defaults (dict "endpoint" (printf "0.0.0.0:%d" (int .port)) "tls" (dict "insecure" true)) }}
  {{ end }}
  {{ $key := print $side "bound" }}
  {{ $_ := set $config $key (get $config $key | default $defaults) }}
  {{ range get $config $key }}
    {{ if not .endpoint }}{{ fail (printf "config.%s: a listener needs an endpoint, such as %q" $key (first $defaults).endpoint) }}{{ end }}
  {{ end }}
{{ end }}
{{ if $values.tls.southboundSecret }}
  {{ $source := dict "type" "file" "cert" "/tls/southbound/tls.crt" "key" "/tls/southbound/tls.key" }}
  {{ range $config.southbound }}
    {{ $_ := set . "tls" (set (omit (.tls | default dict) "insecure") "source" $source) }}
  {{ end }}
{{ end }}
{{ if $values.localListener.enabled }}
  {{ $local := dict "endpoint" (include "slim-cp.localEndpoint" (first .)) "tls" (dict "insecure" true) }}
  {{ $_ := set $config "northbound" (append $config.northbound $local) }}
{{ end }}
{{ range $key, $_ := pick ($config.admin | default dict) "enabled" "endpoint" }}
  {{ fail (printf "config.admin.%s: the chart sets it, for the probes: remove it" $key) }}
{{ end }}
{{/*
A port-forward arrives on the loopback address. But the console refuses to be wider than the northbound,
so it follows one that is bound to the pod's address. IPv6 needs the brackets, and IPv4 allows them.
*/}}
{{ $host := ternary "[${env:POD_IP}]" "0.0.0.0" (contains "POD_IP" (toJson $config.northbound)) }}
{{ $_ := set $config "admin" (set ($config.admin | default dict) "endpoint" (print $host ":50054")) }}
{{ end }}

{{- define "slim-cp.config.cluster" }}
{{ $root := first . }}
{{ $config := last . }}
{{ $cluster := $config.cluster | default dict }}
{{ range $key, $_ := pick $cluster "name" "data_dir" "endpoint" "advertise" "bootstrap_expect" "join" }}
  {{ fail (printf "config.cluster.%s: the chart sets it: remove it" $key) }}
{{ end }}
{{/* The state is always on the volume: by default beside the file that upstream may have left there. */}}
{{ $raft := eq (toString ($config.database).type) "raft" }}
{{ $path := ($config.database).path | default (ternary "/db/controlplane.db.d" "/db/controlplane.db" $raft) | clean }}
{{ if not (hasPrefix "/db/" $path) }}
  {{ fail "config.database.path: accepted: a path below /db, where the volume is" }}
{{ end }}
{{ $_ := set $config "database" (dict "type" (ternary "raft" "sqlite" $raft) "path" $path) }}
{{ $_ = set $cluster "data_dir" (ternary $path (print $path ".d") $raft) }}
{{ $_ = set $cluster "name" "${env:POD_NAME}" }}
{{ $_ = set $cluster "advertise" (printf "${env:POD_NAME}.%s:50053" (include "slim-cp.domain" $root)) }}
{{ if or ($root.Values.snapshots).size ($root.Values.snapshots).existingClaim }}
  {{/* Replicas that share a volume would delete each other's files. */}}
  {{ $_ = merge $cluster (dict "snapshots" (dict "path" "/snapshots/${env:POD_NAME}")) }}
{{ end }}
{{ if include "slim-cp.clusterSecret" $root }}
  {{/* The pods share one certificate, so it does not tell them apart. */}}
  {{ $_ = merge $cluster (dict "tls" (dict
    "source" (dict "type" "file" "cert" "/tls/cluster/tls.crt" "key" "/tls/cluster/tls.key")
    "client_ca" (dict "type" "file" "path" "/tls/cluster/ca.crt")
    "peer_identity" (dict "mode" "off"))) }}
{{ end }}
{{ $_ = set $config "cluster" $cluster }}
{{ end }}
