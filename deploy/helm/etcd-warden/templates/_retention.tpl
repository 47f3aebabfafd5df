{{- /* Takes a list of the root, the merged options of a cluster, and its own. Renders its retention. */ -}}
{{- define "etcd-warden.retention" -}}
{{- $default := include "etcd-warden.defaultKeepWithin" (first .) -}}
{{- $retention := deepCopy ((index . 1).retention | default dict) -}}
{{- $hasOwnKeepWithin := hasKey ((last .).retention | default dict) "keepWithin" -}}
{{- if include "etcd-warden.hasKeepCounts" $retention -}}
  {{- /* `helm upgrade --reuse-values` applies no defaults of a newer chart. */ -}}
  {{- if not (hasKey $retention "keepWithin") }}{{ $_ := set $retention "keepWithin" $default }}{{ end -}}
{{- else if and (not $hasOwnKeepWithin) (eq (toString $retention.keepWithin) $default) -}}
  {{- /* Whoever switches every count off wants to keep all backups. As the only rule, the default would remove nearly all. */ -}}
  {{- $_ := unset $retention "keepWithin" -}}
{{- end -}}
{{- toYaml $retention -}}
{{- end -}}

{{- define "etcd-warden.defaultKeepWithin" -}}
{{- (.Files.Get "files/defaults.json" | fromJson).clusterDefaults.retention.keepWithin -}}
{{- end -}}

{{- /* Takes retention options. Is not empty if a rule other than `keepWithin` is on. */ -}}
{{- define "etcd-warden.hasKeepCounts" -}}
{{- if omit . "keepWithin" "timeZone" "maxRemovals" | values | toJson | regexMatch "[1-9]" }}true{{ end -}}
{{- end -}}
