# Other sites connect here. The chart's own Service has the open port for applications.
apiVersion: v1
kind: Service
metadata: {name: slim-links}
spec:
{{- if .LinkListen}}
  type: LoadBalancer # It must pass TCP through, since the sidecar terminates TLS.
  externalTrafficPolicy: Local # By their addresses the sidecar keeps a flood from crowding sites out.
{{- else}}
  type: ClusterIP # The node admits anybody, so expose this only to your sites.
{{- end}}
  ipFamilyPolicy: PreferDualStack
  selector: {app.kubernetes.io/name: slim, app.kubernetes.io/instance: slim}
  ports: [{name: links, port: {{port .External}}, targetPort: {{.LinkPort}}}]
