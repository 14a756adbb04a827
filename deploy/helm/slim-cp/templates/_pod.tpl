{{/* The spec of a replica's pod. */}}
{{- define "slim-cp.pod" }}
{{- $config := include "slim-cp.config" . }}
{{- $ports := include "slim-cp.ports" . | fromYaml }}
{{- $selector := include "slim-cp.selector" . | fromYaml }}
{{- $secrets := dict "cluster" (include "slim-cp.clusterSecret" .) "southbound" .Values.tls.southboundSecret }}
{{- $persistence := .Values.persistence }}
{{- $snapshots := .Values.snapshots | default dict }}
{{- $spire := .Values.spire }}
{{- $env := .Values.env | default list | deepCopy }}
{{- range $env }}{{ if not (kindIs "invalid" .value) }}{{ $_ := set . "value" (include "slim-cp.text" .value) }}{{ end }}{{ end }}
{{- /* Upstream's older charts mounted the agent's directory under the name that it has on the host. */}}
{{- $hostSocket := and (contains $spire.hostSocketPath $config) (not (contains $spire.socketDir $config)) }}
{{- /*
A pod that is not ready gets no operators, and holds up drains and rollouts. A replica that is full
is a good member, so it counts as ready. It refuses the connections of new nodes, which try again.
A newcomer is not ready before it votes, or a drain would take the next voter too early.
*/}}
{{- $ready := "/readyz?exclude=connections&exclude=southbound&include=vote" -}}
serviceAccountName: {{ include "slim-cp.serviceAccount" . }}
automountServiceAccountToken: {{ .Values.serviceAccount.automount }}
enableServiceLinks: false
terminationGracePeriodSeconds: 35 # a replica stops within 30 s
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ include "slim-cp.texts" . }}
{{- end }}
{{- range $key := list "imagePullSecrets" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
affinity:
  {{- with .Values.affinity }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- if not (hasKey (.Values.affinity | default dict) "podAntiAffinity") }}
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector: {matchLabels: {{ toJson $selector }}}
  {{- end }}
topologySpreadConstraints:
  {{- with .Values.topologySpreadConstraints }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- range $key, $otherwise := dict "kubernetes.io/hostname" "DoNotSchedule" "topology.kubernetes.io/zone" "ScheduleAnyway" }}
  - topologyKey: {{ $key }}
    maxSkew: 1
    whenUnsatisfiable: {{ $otherwise }}
    nodeTaintsPolicy: Honor
    labelSelector: {matchLabels: {{ toJson $selector }}}
  {{- end }}
  {{- end }}
containers:
  - name: slim-cp
    image: {{ include "slim-cp.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args: [serve, --config, "/etc/slim-cp/{{ include "slim-cp.configFile" (list . "$(POD_NAME)") }}"]
    env:
      - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
      - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
      {{- if .Values.localListener.enabled }}
      - {name: SLIM_CP_SERVER, value: {{ include "slim-cp.localEndpoint" . | quote }}}
      {{- end }}
      {{- with $env }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    ports:
      {{- range concat $ports.north $ports.south }}
      - {name: {{ quote .name }}, containerPort: {{ .port }}}
      {{- end }}
      - {name: cluster, containerPort: 50053}
      - {name: admin, containerPort: 50054}
    readinessProbe: {{- include "slim-cp.probe" (list .Values.readinessProbe $ready) | nindent 6 }}
    livenessProbe: {{- include "slim-cp.probe" (list .Values.livenessProbe "/livez") | nindent 6 }}
    {{- /* A liveness probe that cannot succeed kills a pod after a minute. By then the rollout would have reached all. */}}
    {{- with include "slim-cp.handler" .Values.livenessProbe | fromJson }}
    startupProbe: {{ merge (dict "periodSeconds" 2 "failureThreshold" 150) (pick $.Values.livenessProbe "timeoutSeconds") . | toJson }}
    {{- end }}
    terminationMessagePolicy: FallbackToLogsOnError
    securityContext: {{- include "slim-cp.securityContext" . | nindent 6 }}
    resources: {{- include "slim-cp.resources" . | nindent 6 }}
    volumeMounts:
      - {name: data, mountPath: /db}
      {{- if or $snapshots.size $snapshots.existingClaim }}
      - {name: snapshots, mountPath: /snapshots}
      {{- end }}
      - {name: tmp, mountPath: /tmp}
      - {name: config, mountPath: /etc/slim-cp, readOnly: true}
      {{- range $port, $secret := $secrets }}
      {{- if $secret }}
      - {name: {{ $port }}-tls, mountPath: /tls/{{ $port }}, readOnly: true}
      {{- end }}
      {{- end }}
      {{- if (.Values.extraSecret).name }}
      - {name: extra-secret, mountPath: {{ .Values.extraSecret.mountPath | default "/keys" | quote }}, readOnly: true}
      {{- end }}
      {{- if $spire.enabled }}
      - {name: spire, mountPath: {{ ternary $spire.hostSocketPath $spire.socketDir $hostSocket | quote }}, readOnly: true}
      {{- end }}
      {{- with .Values.volumeMounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
volumes:
  {{- if not $persistence.enabled }}
  - {name: data, emptyDir: {}}
  {{- else if $persistence.existingClaim }}
  - {name: data, persistentVolumeClaim: {claimName: {{ quote $persistence.existingClaim }}}}
  {{- end }}
  {{- with $snapshots.existingClaim }}
  - {name: snapshots, persistentVolumeClaim: {claimName: {{ quote . }}}}
  {{- end }}
  - {name: tmp, emptyDir: {}}
  - {name: config, configMap: {name: {{ include "slim-cp.configMap" . }}}}
  {{- range $port, $secret := $secrets }}
  {{- if $secret }}
  - {name: {{ $port }}-tls, secret: {secretName: {{ quote $secret }}}}
  {{- end }}
  {{- end }}
  {{- with (.Values.extraSecret).name }}
  - {name: extra-secret, secret: {secretName: {{ quote . }}}}
  {{- end }}
  {{- if and $spire.enabled (ternary (not $hostSocket) $spire.useCSIDriver (kindIs "invalid" $spire.useCSIDriver)) }}
  - {name: spire, csi: {driver: {{ quote $spire.csiDriver }}, readOnly: true}}
  {{- else if $spire.enabled }}
  - {name: spire, hostPath: {path: {{ quote $spire.hostSocketPath }}, type: Directory}}
  {{- end }}
  {{- with .Values.volumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/*
The container's resources. A default request yields to a limit too: Kubernetes takes a limit as the
request, and refuses a request above it.
*/}}
{{- define "slim-cp.resources" -}}
{{- $resources := .Values.resources | default dict | deepCopy }}
{{- $requests := $resources.requests | default dict }}
{{- range $key, $amount := dict "cpu" "100m" "memory" "128Mi" }}
{{- if not (or (hasKey $requests $key) (hasKey ($resources.limits | default dict) $key)) }}{{ $_ := set $requests $key $amount }}{{ end }}
{{- end }}
{{- toYaml (set $resources "requests" $requests) }}
{{- end }}

{{/*
The spec of a pod that runs one command with the image, files and variables of a replica. Takes the
root, the replica's name, the arguments, and the volume for /db.
*/}}
{{- define "slim-cp.commandPod" -}}
{{- $root := first . }}
{{- $replica := index . 1 }}
{{- $pod := omit (include "slim-cp.pod" $root | fromYaml) "topologySpreadConstraints" }}
{{- $container := omit (first $pod.containers) "ports" "readinessProbe" "livenessProbe" "startupProbe" }}
{{- $file := print "/etc/slim-cp/" (include "slim-cp.configFile" (list $root $replica)) }}
{{- $_ := set $container "args" (concat (index . 2) (list "--config" $file)) }}
{{- $_ = set $container "env" (prepend (rest $container.env) (dict "name" "POD_NAME" "value" $replica)) }}
{{- $volumes := list (merge (dict "name" "data") (last .)) (dict "name" "snapshots" "emptyDir" dict) }}
{{- if not (or ($root.Values.snapshots).size ($root.Values.snapshots).existingClaim) }}{{ $volumes = initial $volumes }}{{ end }}
{{- $replaced := list }}
{{- range $volumes }}{{ $replaced = append $replaced .name }}{{ end }}
{{- range $pod.volumes }}{{ if not (has .name $replaced) }}{{ $volumes = append $volumes . }}{{ end }}{{ end }}
{{- $_ = set $pod "volumes" $volumes }}
{{- $_ = set $pod "containers" (list $container) }}
{{- $_ = set $pod "affinity" (omit $pod.affinity "podAntiAffinity") }}
{{- toYaml (set $pod "restartPolicy" "Never") }}
{{- end }}

{{/* The labels of such a pod. Services and the disruption budget must not select it, and a mesh's proxy would never end. */}}
{{- define "slim-cp.commandLabels" -}}
{{- $labels := omit (.Values.podLabels | default dict) "app.kubernetes.io/name" }}
{{- merge (dict "app.kubernetes.io/instance" .Release.Name "sidecar.istio.io/inject" "false") $labels | include "slim-cp.texts" }}
{{- end }}
