{{- $selector := include "slim-site.selector" . | fromJson }}
{{- $links := .Values.links }}
{{- $port := include "slim-site.port" .Values.node.listen }}
{{- $admin := 46361 }}
{{- $paired := .Values.pairedHub }}
{{- $hubLabel := dict }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- if $paired }}
{{- if not $links.externalEndpoint }}{{ fail "pairedHub: only a hub, which has links.externalEndpoint, can be one" }}{{ end }}
{{- /* The other hub has another namespace. A cluster of one machine still runs both. */}}
{{- $hubLabel = dict "slim-cp/paired-hub" "true" }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- $terms := $anti.preferredDuringSchedulingIgnoredDuringExecution | default list }}
{{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
{{- $term := dict "topologyKey" . "namespaceSelector" (dict) "labelSelector" (dict "matchLabels" $hubLabel) }}
{{- $terms = append $terms (dict "weight" 100 "podAffinityTerm" $term) }}
{{- end }}
{{- $_ := set $affinity "podAntiAffinity" (set $anti "preferredDuringSchedulingIgnoredDuringExecution" $terms) }}
{{- end }}
{{- /* Under another group the new pods would be refused, or two groups would become peers. */}}
{{- $live := lookup "apps/v1" "Deployment" .Release.Namespace (include "slim-site.name" .) | default dict }}
{{- $before := ($live.metadata).annotations | default dict }}
{{- with get $before "slim-cp/group" }}
{{- if ne . $.Values.group }}
{{- fail (printf "group: this release is the site %q: give each site a namespace of its own, and apply the secret.yaml of %q here again if you have replaced it" . .) }}
{{- end }}
{{- end }}
{{- include "slim-site.checkCharacters" . }}
{{- include "slim-site.checkUpgrade" (list . $live) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "slim-site.metadata" (list . "") | nindent 2 }}
  annotations: {slim-cp/group: {{ quote .Values.group }}, slim-cp/network-policy: {{ include "slim-site.hasPolicy" . | default "false" | quote }}}
spec:
  replicas: {{ include "slim-site.replicas" . }}
  minReadySeconds: {{ int .Values.minReadySeconds }}
  strategy:
    {{- if $paired }}
    type: Recreate # A hub steps aside only while it has no second node.
    {{- else }}
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
    {{- end }}
  selector: {matchLabels: {{ toJson $selector }}}
  template:
    metadata:
      labels: {{ merge (dict) $selector $hubLabel (.Values.podLabels | default dict) | toJson }}
      annotations: {{ merge (dict "checksum/config" (include "slim-site.nodeFile" . | sha256sum)) (.Values.podAnnotations | default dict) | toJson }}
    spec:
      serviceAccountName: {{ include "slim-site.name" . | quote }}
      enableServiceLinks: false
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- if $paired }}
      terminationGracePeriodSeconds: 100 # Stepping aside takes 80 s at most.
      {{- end }}
      {{- with $affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      {{- with include "slim-site.tolerations" . | fromJsonArray }}
      tolerations: {{ toJson . }}
      {{- end }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "priorityClassName" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ toJson $selector }}}
          matchLabelKeys: [pod-template-hash] # The pods that a rollout replaces do not count.
        {{- end }}
        {{- end }}
      # An init container that is always restarted starts before the node, and stops after it.
      initContainers:
        - name: slim-cp-sidecar
          image: {{ .Values.sidecar.image | default (print "slim-cp:" .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          restartPolicy: Always
          args: [sidecar, --config, /etc/slim-cp-sidecar/sidecar.yaml, --dir, /var/lib/slim-cp-sidecar, --listen, "127.0.0.1:46360", --admin, ":{{ $admin }}"{{ if $links.tunnel }}, --tunnel{{ end }}{{ if $paired }}, --step-aside-at-ending{{ end }}]
          {{- with .Values.sidecar.env }}
          env: {{ toJson . }}
          {{- end }}
          ports: [{name: sidecar-admin, containerPort: {{ $admin }}}]
          startupProbe: {httpGet: {path: /readyz, port: {{ $admin }}}, periodSeconds: 1, failureThreshold: 60}
          livenessProbe: {httpGet: {path: /livez, port: {{ $admin }}}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          # A pod that is not ready loses its peers, so a slow answer must not count before a liveness probe acts.
          readinessProbe:
            httpGet: {path: "/readyz?include=paired{{ if .Values.waitForCluster }}&include=served{{ end }}", port: {{ $admin }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 30
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ include "slim-site.sidecarResources" . }}
          securityContext: {{ toJson .Values.securityContext }}
          volumeMounts:
            - {name: sidecar-settings, mountPath: /etc/slim-cp-sidecar, readOnly: true}
            - {name: sidecar-certificates, mountPath: /var/lib/slim-cp-sidecar}
      containers:
        - name: slim
          image: {{ quote .Values.node.image }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [/slim]
          args: [--config, /config.yaml]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- with .Values.node.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- if not (include "slim-site.isClosed" .) }}
          ports: [{name: applications, containerPort: {{ $port }}}]
          readinessProbe: {tcpSocket: {port: {{ $port }}}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 30}
          {{- end }}
          # It restarts the node after its sidecar. The peers have dropped the pod by then, and take back only a new node.
          livenessProbe: {httpGet: {path: "/livez?include=paired", port: {{ $admin }}}, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 5}
          # The sidecar says goodbye when the node then ends. The hook returns at once, since the peers have
          # dropped this pod already, and every wait loses messages. Only a paired hub, which has no peers, first steps aside.
          lifecycle:
            preStop: {httpGet: {path: /ending, port: {{ $admin }}}}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson .Values.node.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          volumeMounts:
            - {name: config-volume, mountPath: /config.yaml, subPath: config.yaml}
            - {name: sidecar-certificates, mountPath: /var/lib/slim-cp-sidecar, readOnly: true}
            {{- if $links.certificateSecret }}
            - {name: site, mountPath: /etc/slim, readOnly: true}
            {{- end }}
      volumes:
        - {name: config-volume, configMap: {name: {{ include "slim-site.name" . | quote }}}}
        - {name: sidecar-certificates, emptyDir: {medium: Memory, sizeLimit: 8Mi}}
        - {name: sidecar-settings, secret: {secretName: {{ quote .Values.secret }}, defaultMode: 0440}}
        {{- with $links.certificateSecret }}
        - {name: site, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
