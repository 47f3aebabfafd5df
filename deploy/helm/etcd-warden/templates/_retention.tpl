{{- /*
The recommended `keepWithin` is not a default in values.yaml. Helm would merge it into the rules that a user has set,
which would then keep more backups than their volume was sized for.
*/ -}}

{{- /* Takes a list of the root and the given options of a cluster. Renders nothing unless the user has set a keep rule. */ -}}
{{- define "etcd-warden.hasOwnKeepRules" -}}
{{- $root := first . -}}
{{- $defaults := ($root.Files.Get "files/defaults.json" | fromJson).clusterDefaults.retention -}}
{{- $general := omit ($root.Values.clusterDefaults.retention | default dict) "timeZone" "maxRemovals" -}}
{{- $own := omit ((last .).retention | default dict) "timeZone" "maxRemovals" -}}
{{- if or $own (ne (toJson $general) (toJson $defaults)) }}true{{ end -}}
{{- end -}}

{{- /* Takes a list of the root and the merged options of a cluster. */ -}}
{{- define "etcd-warden.recommendedRetention" -}}
{{- $options := last . -}}
{{- $retention := mergeOverwrite (deepCopy $options.retention) ((first .).Files.Get "files/retention.json" | fromJson) -}}
{{- /* On a slower schedule, these counts reach further back than `keepWithin`, and an upgrade must not remove those backups. */ -}}
{{- $runsEveryHour := regexMatch "^\\S+( \\*){4}$" (dig "schedule" "0 * * * *" ($options.backup | default dict) | toString) -}}
{{- if $runsEveryHour }}{{ $retention = omit $retention "keepLast" "keepHourly" }}{{ end -}}
{{- toYaml $retention -}}
{{- end -}}
