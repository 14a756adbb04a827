{{/* The name with which those of all objects begin. */}}
{{- define "slim-site.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* These are the labels of upstream's chart, so that a release can adopt the pods of that one.
A site with a name of its own gets a third, since its release may have further sites. */}}
{{- define "slim-site.selector" -}}
{{- $labels := dict "app.kubernetes.io/name" "slim" "app.kubernetes.io/instance" .Release.Name -}}
{{- $name := include "slim-site.name" . -}}
{{- if ne $name .Release.Name }}{{ $_ := set $labels "slim-cp/site" $name }}{{ end -}}
{{ toJson $labels }}
{{- end }}

{{/* The metadata of an object. Takes the root and a suffix for the name. */}}
{{- define "slim-site.metadata" -}}
{{- $root := first . -}}
{{- $labels := dict "app.kubernetes.io/version" $root.Chart.AppVersion "app.kubernetes.io/managed-by" $root.Release.Service -}}
name: {{ print (include "slim-site.name" $root) (last .) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{ include "slim-site.selector" $root | fromJson | merge $labels | toJson }}
{{- end }}

{{/* The port of HOST:PORT. */}}
{{- define "slim-site.port" -}}
{{ splitList ":" . | last | atoi }}
{{- end }}

{{/* The number of pods. */}}
{{- define "slim-site.replicas" -}}
{{- $count := ternary 1 (int .Values.replicaCount) (kindIs "invalid" .Values.replicaCount) -}}
{{ ternary (min 1 $count) $count (not (not .Values.pairedHub)) }}
{{- end }}

{{/* "true" if the site has a NetworkPolicy, else empty. */}}
{{- define "slim-site.hasPolicy" -}}
{{ if ne (toString (.Values.networkPolicy).enabled) "false" }}true{{ end }}
{{- end }}

{{/* "true" if only its own pod reaches the port for applications. A paired hub has no peer that needs it. */}}
{{- define "slim-site.isClosed" -}}
{{ if and .Values.pairedHub (include "slim-site.hasPolicy" .) (not (.Values.networkPolicy).applications) }}true{{ end }}
{{- end }}

{{/*
The targetPort of the Service by which nodes find their peers. For a hub that pairedHub would close, it is the
port's name. A closed pod declares no such port, so other nodes skip it: they would dial it for ever, and find no
other peer. Upstream's chart names the port otherwise, so the target is the number while one of its pods is left.
*/}}
{{- define "slim-site.targetPort" -}}
{{- $port := include "slim-site.port" .Values.node.listen }}
{{- $target := $port }}
{{- if and .Values.links.externalEndpoint (include "slim-site.hasPolicy" .) (not (.Values.networkPolicy).applications) }}
{{- $target = "applications" }}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- if eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) $.Release.Name }}
{{- range .spec.containers }}
{{- range .ports }}
{{- if and (eq (toString .containerPort) $port) (ne (.name | default "") "applications") }}{{ $target = $port }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}
{{ $target }}
{{- end }}

{{/*
The tolerations, as JSON. The only pod of a site must not wait five minutes for a machine that has failed, or for ever.
Kubernetes takes the first toleration that matches a taint, so these come before the user's broader ones.
*/}}
{{- define "slim-site.tolerations" -}}
{{- $given := .Values.tolerations | default list }}
{{- $short := list }}
{{- if and (not .Values.links.externalEndpoint) (eq (include "slim-site.replicas" .) "1") }}
{{- $keys := list }}
{{- range $given }}
{{- if eq (.effect | default "NoExecute") "NoExecute" }}{{ $keys = append $keys .key }}{{ end }}
{{- end }}
{{- range list "node.kubernetes.io/unreachable" "node.kubernetes.io/not-ready" }}
{{- if not (has . $keys) }}
{{- $short = append $short (dict "key" . "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 10) }}
{{- end }}
{{- end }}
{{- end -}}
{{ toJson (concat $short $given | default list) }}
{{- end }}

{{/*
Refuses to take pods or callers from a running site by a default, as when it is adopted from upstream's chart.
Takes the root, and the live Deployment, which is empty for a new site and when Helm asks no cluster.
*/}}
{{- define "slim-site.checkUpgrade" -}}
{{- $root := first . }}
{{- $live := last . }}
{{- if $live }}
{{- $missing := list }}
{{- $pods := dig "spec" "replicas" 1 $live | int }}
{{- if and (kindIs "invalid" $root.Values.replicaCount) (not $root.Values.pairedHub) (gt $pods 1) }}
{{- $missing = append $missing (printf "replicaCount: set %d to keep the site's pods, or 1, the default" $pods) }}
{{- end }}
{{- if and (kindIs "invalid" ($root.Values.networkPolicy).enabled) (ne (dig "metadata" "annotations" "slim-cp/network-policy" "" $live) "true") }}
{{- $missing = append $missing "networkPolicy.enabled: set false to let every pod reach the site as it does now, or true and name the applications of other namespaces, and all of a paired hub, in networkPolicy.applications" }}
{{- end }}
{{- with $missing }}{{ fail (join "; " .) }}{{ end }}
{{- end }}
{{- end }}

{{/* Refuses a key with an invisible character, such as a byte order mark between joined files. It would be ignored. Takes the root. */}}
{{- define "slim-site.checkCharacters" -}}
{{- $invisible := `[\p{Cf}\x{85}\x{a0}\x{34f}\x{115f}\x{1160}\x{1680}\x{2000}-\x{200a}\x{202f}\x{205f}\x{2800}\x{3000}\x{3164}\x{fe00}-\x{fe0f}\x{ffa0}]` }}
{{- with regexFind (printf `[{,]"[^"\\]*%s[^"\\]*":` $invisible) (toRawJson .Values) }}
{{- fail (printf "the key %+q has an invisible character: type the line again, or save joined files without a byte order mark" (trimAll `{,":` .)) }}
{{- end }}
{{- end }}

{{/* The sidecar's resources. One that accepts links has outboxes, which keep within a limit by themselves. */}}
{{- define "slim-site.sidecarResources" -}}
{{- $resources := deepCopy (.Values.sidecar.resources | default dict) }}
{{- if eq (toJson ($resources.requests).memory) `""` }}
{{- $memory := "64Mi" }}
{{- if and .Values.links.externalEndpoint (not .Values.links.certificateSecret) (not ($resources.limits).memory) }}
{{- $memory = "384Mi" }}
{{- end }}
{{- $_ := set $resources.requests "memory" $memory }}
{{- end }}
{{- toJson $resources }}
{{- end }}
