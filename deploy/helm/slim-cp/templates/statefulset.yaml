{{- $name := include "slim-cp.name" . }}
{{- $config := include "slim-cp.config" . }}
{{- $ports := include "slim-cp.ports" . | fromYaml }}
{{- $selector := include "slim-cp.selector" . | fromYaml }}
{{- $secrets := dict "cluster" (include "slim-cp.clusterSecret" .) "southbound" .Values.tls.southboundSecret }}
{{- $persistence := .Values.persistence }}
{{- $spire := .Values.spire }}
{{- $env := .Values.env | default list | deepCopy }}
{{- range $env }}{{ if not (kindIs "invalid" .value) }}{{ $_ := set . "value" (include "slim-cp.text" .value) }}{{ end }}{{ end }}
{{- /* Upstream's older charts mounted the agent's directory under the name that it has on the host. */}}
{{- $hostSocket := and (contains $spire.hostSocketPath $config) (not (contains $spire.socketDir $config)) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "slim-cp.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ $name }}-replicas
  replicas: {{ .Values.replicaCount }}
  podManagementPolicy: Parallel # no replica is ready before there is a cluster
  minReadySeconds: 15           # a new replica is ready 10 s before it votes
  {{- with .Values.updateStrategy }}
  updateStrategy: {{ toJson . }}
  {{- end }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (dict) $selector (.Values.podLabels | default dict) | include "slim-cp.texts" }}
      annotations: {{ merge (dict "checksum/config" (sha256sum $config)) (.Values.podAnnotations | default dict) | include "slim-cp.texts" }}
    spec:
      serviceAccountName: {{ include "slim-cp.serviceAccount" . }}
      automountServiceAccountToken: {{ .Values.serviceAccount.automount }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 35 # a replica stops within 30 s
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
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
        {{- toYaml . | nindent 8 }}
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
        {{- toYaml . | nindent 8 }}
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
            - {name: SLIM_CP_SERVER, value: "127.0.0.1:{{ .Values.localListener.port }}"}
            {{- end }}
            {{- with $env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- range concat $ports.north $ports.south }}
            - {name: {{ quote .name }}, containerPort: {{ .port }}}
            {{- end }}
            - {name: cluster, containerPort: 50053}
            - {name: admin, containerPort: 50054}
          readinessProbe: {{- include "slim-cp.probe" (list .Values.readinessProbe "/readyz") | nindent 12 }}
          livenessProbe: {{- include "slim-cp.probe" (list .Values.livenessProbe "/livez") | nindent 12 }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- include "slim-cp.securityContext" . | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /db}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/slim-cp, readOnly: true}
            {{- range $port, $secret := $secrets }}
            {{- if $secret }}
            - {name: {{ $port }}-tls, mountPath: /tls/{{ $port }}, readOnly: true}
            {{- end }}
            {{- end }}
            {{- if $spire.enabled }}
            - {name: spire, mountPath: {{ ternary $spire.hostSocketPath $spire.socketDir $hostSocket | quote }}, readOnly: true}
            {{- end }}
            {{- with .Values.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- if not $persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- else if $persistence.existingClaim }}
        - {name: data, persistentVolumeClaim: {claimName: {{ quote $persistence.existingClaim }}}}
        {{- end }}
        - {name: tmp, emptyDir: {}}
        - {name: config, configMap: {name: {{ $name }}}}
        {{- range $port, $secret := $secrets }}
        {{- if $secret }}
        - {name: {{ $port }}-tls, secret: {secretName: {{ quote $secret }}}}
        {{- end }}
        {{- end }}
        {{- if and $spire.enabled (ternary (not $hostSocket) $spire.useCSIDriver (kindIs "invalid" $spire.useCSIDriver)) }}
        - {name: spire, csi: {driver: {{ quote $spire.csiDriver }}, readOnly: true}}
        {{- else if $spire.enabled }}
        - {name: spire, hostPath: {path: {{ quote $spire.hostSocketPath }}, type: Directory}}
        {{- end }}
        {{- with .Values.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if and $persistence.enabled (not $persistence.existingClaim) }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: {{ toJson $persistence.accessModes }}
        resources: {requests: {storage: {{ quote $persistence.size }}}}
        {{- with $persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- end }}
