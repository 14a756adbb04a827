{{- /*
"helm upgrade" from upstream's chart to this one would delete the claim with upstream's
database, since this chart has no such object. Refuse until the claim is marked to stay.
*/}}
{{- $name := printf "%s-db" (include "slim-cp.name" .) }}
{{- with ((lookup "v1" "PersistentVolumeClaim" .Release.Namespace $name).metadata).annotations }}
{{- if and (eq (get . "meta.helm.sh/release-name") $.Release.Name) (ne (get . "helm.sh/resource-policy") "keep") }}
{{- fail (printf "this upgrade would delete upstream's database: first run: kubectl -n %s annotate pvc %s helm.sh/resource-policy=keep" $.Release.Namespace $name) }}
{{- end }}
{{- $first := printf "data-%s-0" (include "slim-cp.name" $) }}
{{- if not (or $.Values.persistence.existingClaim $.Values.persistence.startEmpty (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $first)) }}
{{- fail (printf "the replicas would start without upstream's segments and secrets: copy the claim %s to %s, or set persistence.startEmpty=true" $name $first) }}
{{- end }}
{{- end }}
