{{- /*
Helm deletes what the new values no longer render, although the pods that the rollout has not reached
still need it to start again. A misspelled tls.clusterSecret would even lose the replicas' certificate
for good. So these objects stay until an upgrade finds no pod that uses them.

If no pod is ready, as after a typo in the first installation, the last pod finds no quorum and the rollout
waits for ever. Then the others get the new file in their old ConfigMap, and read it at their next start.
*/}}
{{- $live := include "slim-cp.live" . | fromJson }}
{{- $data := include "slim-cp.configData" . | fromYaml }}
{{- $used := list }}
{{- range $live.pods }}
  {{- with .spec.serviceAccountName }}{{ $used = append $used (list "ServiceAccount" .) }}{{ end }}
  {{- range .spec.volumes }}
    {{- if eq .name "config" }}{{ $used = append $used (list "ConfigMap" .configMap.name) }}{{ end }}
    {{- if eq .name "cluster-tls" }}{{ $used = append $used (list "Secret" .secret.secretName) }}{{ end }}
  {{- end }}
{{- end }}
{{- $rendered := dict
  "ConfigMap" (include "slim-cp.configMap" .)
  "Secret" (ternary "" (include "slim-cp.clusterSecret" .) (not (empty .Values.tls.clusterSecret)))
  "ServiceAccount" (ternary (include "slim-cp.serviceAccount" .) "" .Values.serviceAccount.create) }}
{{- range uniq $used }}
{{- $object := lookup "v1" (first .) $.Release.Namespace (last .) }}
{{- $annotations := ($object.metadata).annotations | default dict }}
{{- $ofChart := hasKey (($object.metadata).labels | default dict) "app.kubernetes.io/version" }}
{{- if and (ne (last .) (get $rendered (first .))) $ofChart (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) }}
{{- if and (eq (first .) "ConfigMap") (not $live.ready) }}{{ $_ := set $object "data" (merge (dict) $data $object.data) }}{{ end }}
---
{{ set (pick $object "apiVersion" "kind" "type" "data") "metadata" (pick $object.metadata "name" "namespace" "labels" "annotations") | toYaml }}
{{- end }}
{{- end }}
