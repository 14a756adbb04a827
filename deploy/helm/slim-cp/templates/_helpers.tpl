{{/* The name of the objects. Kubernetes adds 11 characters to it in a label of 63. */}}
{{- define "slim-cp.name" -}}
{{- .Values.fullnameOverride | default (printf "%s-%s" .Release.Name (.Values.nameOverride | default .Chart.Name)) | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "slim-cp.domain" -}}
{{ include "slim-cp.name" . }}-replicas.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "slim-cp.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The metadata of an object. Takes the root and a suffix for the name. */}}
{{- define "slim-cp.metadata" -}}
{{- $root := first . -}}
name: {{ include "slim-cp.name" $root }}{{ last . }}
{{ include "slim-cp.namespaceAndLabels" $root }}
{{- end }}

{{- define "slim-cp.namespaceAndLabels" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "slim-cp.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* Argo CD cannot render in-use.yaml. With this it keeps what old pods need until the rollout is done. */}}
{{- define "slim-cp.pruneLast" -}}
argocd.argoproj.io/sync-options: PruneLast=true
{{- end }}

{{- define "slim-cp.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "slim-cp.name" .) "default" .Values.serviceAccount.create) }}
{{- end }}

{{/* Files for upstream's chart repeat its default image, which cannot run here. */}}
{{- define "slim-cp.namesUpstreamImage" -}}
{{ if hasSuffix "agntcy/slim/control-plane" .Values.image.repository }}true{{ end }}
{{- end }}

{{- define "slim-cp.image" -}}
{{- if include "slim-cp.namesUpstreamImage" . -}}
slim-cp:{{ .Chart.AppVersion }}
{{- else -}}
{{ .Values.image.repository }}:{{ include "slim-cp.text" (.Values.image.tag | default .Chart.AppVersion) }}
{{- end }}
{{- end }}

{{/* The ports of the Service, as two lists. Older files have one port in place of a list. */}}
{{- define "slim-cp.ports" -}}
{{- range $side := list "north" "south" }}
{{- $ports := get $.Values.service $side }}
{{- if not $ports }}{{ fail (printf "service.%s: name at least one port" $side) }}{{ end }}
{{- if kindIs "map" $ports }}{{ $ports = list (merge (dict) $ports (dict "name" $side)) }}{{ end }}
{{ $side }}:
  {{- range $i, $port := $ports }}
  - {name: {{ $port.name | default (printf "%s-%d" $side $i) | quote }}, port: {{ int $port.port }}}
  {{- end }}
{{- end }}
{{- end }}

{{/* Where the listener for "kubectl exec" is. */}}
{{- define "slim-cp.localEndpoint" -}}
{{ if .Values.localListener.socket }}unix:///tmp/slim-cp.sock{{ else }}127.0.0.1:{{ int .Values.localListener.port }}{{ end }}
{{- end }}

{{/* The Secret of the cluster port; empty if config.cluster needs none. */}}
{{- define "slim-cp.clusterSecret" -}}
{{- $cluster := (.Values.config).cluster | default dict }}
{{- if not (or $cluster.insecure ($cluster.tls).insecure ($cluster.tls).source) }}
{{- .Values.tls.clusterSecret | default (printf "%s-cluster-tls" (include "slim-cp.name" .)) }}
{{- end }}
{{- end }}

{{/*
The name of the configuration file. Takes the root and the name of a pod.
A single replica creates its cluster alone, and so could a pod that "kubectl scale" adds.
Therefore its file has the name of its pod, and another pod does not start.
*/}}
{{- define "slim-cp.configFile" -}}
{{ ternary (last .) "slim-cp" (eq (int (first .).Values.replicaCount) 1) }}.yaml
{{- end }}

{{/* Takes a probe's values, and the path that it asks unless it has a handler. */}}
{{- define "slim-cp.probe" -}}
{{- $probe := first . | default dict | deepCopy }}
{{- if not (include "slim-cp.handler" $probe | fromJson) }}
{{- $_ := set $probe "httpGet" (dict "path" (last .) "port" "admin") }}
{{- end }}
{{- toYaml $probe }}
{{- end }}

{{/* The handler that a probe's values name. One that was taken back is null. */}}
{{- define "slim-cp.handler" -}}
{{- $handler := dict }}
{{- range $key, $value := pick (. | default dict) "exec" "grpc" "httpGet" "tcpSocket" }}{{ with $value }}{{ $_ := set $handler $key . }}{{ end }}{{ end }}
{{- toJson $handler }}
{{- end }}

{{/* A scalar as text. Helm would print a long number with an exponent. */}}
{{- define "slim-cp.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* A map of annotations or labels. Kubernetes takes only text there. */}}
{{- define "slim-cp.texts" -}}
{{- $texts := dict }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $texts $key (include "slim-cp.text" $value) }}{{ end }}
{{- end }}
{{- toJson $texts }}
{{- end }}

{{/* The container's context. A kubelet does not start the user 0 with runAsNonRoot, the pod's default. */}}
{{- define "slim-cp.securityContext" -}}
{{- $context := .Values.securityContext | default dict | deepCopy }}
{{- if eq (toString (ternary $context.runAsUser (.Values.podSecurityContext).runAsUser (not (kindIs "invalid" $context.runAsUser)))) "0" }}
{{- if $context.runAsNonRoot }}{{ fail "securityContext.runAsNonRoot: no pod starts with it and runAsUser 0: remove one of them" }}{{ end }}
{{- $_ := set $context "runAsNonRoot" false }}
{{- end }}
{{- toYaml $context }}
{{- end }}

{{/* Refuses values that would lose the state or the quorum. */}}
{{- define "slim-cp.check" -}}
{{- include "slim-cp.checkCharacters" . }}
{{- include "slim-cp.checkKeys" (list "" .Values) }}
{{- range $section := list "image" "tls" "localListener" "extraSecret" "service" "southboundService" "persistence" "snapshots" "recovery" "spire" "ingressNorth" "ingressSouth" "networkPolicy" "podDisruptionBudget" "serviceAccount" }}
{{- with get $.Values $section }}{{ include "slim-cp.checkKeys" (list (print $section ".") .) }}{{ end }}
{{- end }}
{{- include "slim-cp.checkSouthbound" . }}
{{- include "slim-cp.checkCallers" . }}
{{- if (.Values.autoscaling).enabled }}
{{- fail "autoscaling.enabled: an autoscaler would stop voters and lose the quorum: set replicaCount to 3 or 5" }}
{{- end }}
{{- if not (regexMatch "^[0-9]$" (toString .Values.replicaCount)) }}
{{- fail "replicaCount: accepted: 0 to 9" }}
{{- end }}
{{- if and (.Values.snapshots).size (.Values.snapshots).existingClaim }}
{{- fail "snapshots.size: snapshots.existingClaim names a volume already: remove one of them" }}
{{- end }}
{{- if gt (int .Values.replicaCount) 1 }}
{{- if not .Values.persistence.enabled }}
{{- fail "persistence.enabled: replicas without volumes lose the quorum when they restart: enable it, or set replicaCount to 1" }}
{{- end }}
{{- if .Values.persistence.existingClaim }}
{{- fail (printf "persistence.existingClaim: replicas cannot share a volume: give the first one a claim named data-%s-0, or set replicaCount to 1" (include "slim-cp.name" .)) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Refuses a key with an invisible character, such as a byte order mark between joined files. It would be ignored. Takes the root. */}}
{{- define "slim-cp.checkCharacters" -}}
{{- $invisible := `[\p{Cf}\x{85}\x{a0}\x{34f}\x{115f}\x{1160}\x{1680}\x{2000}-\x{200a}\x{202f}\x{205f}\x{2800}\x{3000}\x{3164}\x{fe00}-\x{fe0f}\x{ffa0}]` }}
{{- with regexFind (printf `[{,]"[^"\\]*%s[^"\\]*":` $invisible) (toRawJson .Values) }}
{{- fail (printf "the key %+q has an invisible character: type the line again, or save joined files without a byte order mark" (trimAll `{,":` .)) }}
{{- end }}
{{- end }}

{{/*
Refuses values that Helm would silently misread. Takes a prefix and a map of values.

Helm keeps a misspelled key beside the default of the right one. The two differ in one letter at most,
so they are equal when each has lost up to one: "snapshto" and "snapshot" both give "snapsht". Other
unknown keys pass, since upstream's files and parent charts have some.
*/}}
{{- define "slim-cp.checkKeys" -}}
{{- $prefix := first . }}
{{- $seen := dict }}
{{- range $key, $value := last . }}
  {{- if and (kindIs "string" $value) (has (lower (toString $value)) (list "false" "no" "off")) (has $key (list "enabled" "create" "socket" "startEmpty" "useCSIDriver" "upgradeWithPodsDown")) }}
    {{- fail (printf "%s%s: the text %q counts as true: write false without quotes" $prefix $key $value) }}
  {{- end }}
  {{- range ternary 0 (add1 (len $key)) (kindIs "invalid" $value) | int | until }}
    {{- $short := print (substr 0 . $key) (trunc (sub . (len $key) | add1 | min 0 | int) $key) | lower }}
    {{- $other := get $seen $short | default $key }}
    {{- if ne $other $key }}{{ fail (printf "%s%s and %s%s: one of them is misspelled, and would be ignored: remove it" $prefix $other $prefix $key) }}{{ end }}
    {{- $_ := set $seen $short $key }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Replicas that listen on another port than the Service's are ready, so the rollout would cut off every node. */}}
{{- define "slim-cp.checkSouthbound" -}}
{{- $listeners := toJson (include "slim-cp.config" . | fromYaml).southbound }}
{{- $ports := list }}
{{- range (include "slim-cp.ports" . | fromYaml).south }}{{ $ports = append $ports (int .port) }}{{ end }}
{{- if not (regexMatch (printf `"endpoint":"[^"]*(:%s|[$][{][^"]*})"` (join "|:" $ports)) $listeners) }}
{{- fail (printf "config.southbound: no endpoint has a port of service.south (%s), so no node could connect: use the same port in both" (join ", " $ports)) }}
{{- end }}
{{- end }}

{{/* "true" if each of the listeners asks for credentials, or says that it does not. */}}
{{- define "slim-cp.namesCallers" -}}
{{- $named := not (not .) }}
{{- range ternary (list .) (. | default list) (kindIs "map" .) }}
{{- if not (or .auth (.tls).client_ca (.tls).useSpiffe (.tls).insecure) }}{{ $named = false }}{{ end }}
{{- end }}
{{- if $named }}true{{ end }}
{{- end }}

{{/* Refuses to open a port to every pod unless the values say so. */}}
{{- define "slim-cp.checkCallers" -}}
{{- $config := .Values.config | default dict }}
{{- $missing := list }}
{{- if not (or (include "slim-cp.namesCallers" $config.northbound) .Values.networkPolicy.enabled) }}
{{- $missing = append $missing `any pod could change links and groups: set networkPolicy.enabled, or give config.northbound an endpoint, tls, and auth or tls.client_ca. To leave it open, write config.northbound: {endpoint: "0.0.0.0:50051", tls: {insecure: true}}` }}
{{- end }}
{{- if not (or ($config.topology).registration_auth (include "slim-cp.namesCallers" $config.southbound)) }}
{{- $missing = append $missing `any pod could register a node in any group: set config.topology.registration_auth.type to shared_secret or spire, or to none to leave it open` }}
{{- end }}
{{- with $missing }}
{{- fail (printf `the values do not say who may call, so %s. "slim-cp config generate --kubernetes" writes values that do` (join "; and " .)) }}
{{- end }}
{{- end }}
