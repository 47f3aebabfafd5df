{{- /*
Takes the retention options of a cluster, and adds the default `keepWithin` unless every count is off. That default is not in values.yaml:
Helm would also merge it into rules that keep all backups, where it would remove nearly all.
*/ -}}
{{- define "etcd-warden.retention" -}}
{{- $retention := deepCopy (. | default dict) -}}
{{- $hasCounts := omit $retention "keepWithin" "timeZone" "maxRemovals" | values | toJson | regexMatch "[1-9]" -}}
{{- if and $hasCounts (not (hasKey $retention "keepWithin")) }}{{ $_ := set $retention "keepWithin" "2d" }}{{ end -}}
{{- toYaml $retention -}}
{{- end -}}
