{{- /*
Takes the retention options of a cluster, and turns each `default N` of values.yaml into N. Adds the default `keepWithin` unless every
count is off. That default is not in values.yaml: Helm would also merge it into rules that keep all backups, where it would remove nearly all.
*/ -}}
{{- define "etcd-warden.retention" -}}
{{- $retention := deepCopy (. | default dict) -}}
{{- range $rule, $value := $retention -}}
  {{- if hasPrefix "default " (toString $value) }}{{ $_ := set $retention $rule (trimPrefix "default " $value | int) }}{{ end -}}
{{- end -}}
{{- $hasCounts := omit $retention "keepWithin" "timeZone" "maxRemovals" | values | toJson | regexMatch "[1-9]" -}}
{{- if and $hasCounts (not (hasKey $retention "keepWithin")) }}{{ $_ := set $retention "keepWithin" "2d" }}{{ end -}}
{{- toYaml $retention -}}
{{- end -}}

{{- /* Takes a list of a cluster's name, its options and all stores. Rules that nobody chose must not prune a store's earlier backups. */ -}}
{{- define "etcd-warden.refuseUnchosenRetention" -}}
{{- $cluster := index . 1 -}}
{{- $stores := index . 2 | default dict -}}
{{- $rules := omit ($cluster.retention | default dict) "timeZone" "maxRemovals" -}}
{{- $isChosen := empty $rules -}}
{{- range $rules }}{{ $isChosen = or $isChosen (not (hasPrefix "default " (toString .))) }}{{ end -}}
{{- if not (or $isChosen (include "etcd-warden.backupsOff" $cluster)) -}}
  {{- $backupStores := regexFindAll "[^\\s,]+" (join "," ($cluster.backup).stores) -1 | default (keys $stores | sortAlpha) -}}
  {{- range concat $backupStores (regexFindAll "[^\\s,]+" (join "," ($cluster.changes).stores) -1) -}}
    {{- $store := get $stores . | default dict -}}
    {{- if not (or $store.appendOnly (omit ($store.retention | default dict) "timeZone" "maxRemovals")) -}}
    {{- fail (list
      (printf "cluster %s has no retention rule of yours. The chart's defaults keep all backups for 2 days, the last 6, and 24 hourly, 7 daily, 5 weekly and 12 monthly ones. They would remove all others from store %s. Choose one:" (index $ 0) .)
      "  * to use these defaults, or to keep them on an upgrade, --set clusterDefaults.retention.keepMonthly=12"
      "  * if the store has older backups that you need, set a higher count. Your rules are merged over the defaults"
      | join "\n") -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
