# An init container that is always restarted starts before the node and stops after it (Kubernetes 1.29).
- op: add
  path: /spec/template/spec/initContainers
  value:
    - name: slim-cp-sidecar
      image: slim-cp
      restartPolicy: Always
      args: [sidecar, --config, /etc/slim-cp-sidecar/sidecar.yaml, --dir, /var/lib/slim-cp-sidecar, --listen, "127.0.0.1:46360", --admin, ":46361"]
      ports: [{name: sidecar-admin, containerPort: 46361}]
      # The node needs the certificates at its start. While the sidecar restarts, the pod is not ready and
      # leaves its Services and its peers. So no probe depends on the control plane.
      startupProbe: {httpGet: {path: /readyz, port: 46361}, periodSeconds: 1, failureThreshold: 60}
      livenessProbe: {httpGet: {path: /livez, port: 46361}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
{{- if .LinkListen}}
      # A hub's sidecar keeps up to 256 MiB of messages for slow sites.
      resources: {requests: {cpu: 10m, memory: 384Mi}}
{{- else}}
      resources: {requests: {cpu: 10m, memory: 64Mi}}
{{- end}}
      securityContext:
        runAsNonRoot: true
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}
      volumeMounts:
        - {name: sidecar-settings, mountPath: /etc/slim-cp-sidecar, readOnly: true}
        - {name: sidecar-certificates, mountPath: /var/lib/slim-cp-sidecar}
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: {name: sidecar-certificates, mountPath: /var/lib/slim-cp-sidecar, readOnly: true}
- op: add
  path: /spec/template/spec/volumes/-
  value: {name: sidecar-certificates, emptyDir: {medium: Memory, sizeLimit: 8Mi}}
# It holds sidecar.yaml and the files that this names. The node cannot read it.
- op: add
  path: /spec/template/spec/volumes/-
  value: {name: sidecar-settings, secret: {secretName: slim-cp-sidecar, defaultMode: 0440}}
