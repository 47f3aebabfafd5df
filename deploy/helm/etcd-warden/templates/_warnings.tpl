{{- /* The notes warn of these values. They may be deliberate, so the chart does not refuse them. */ -}}

{{- /* Maps each local store whose backups would be lost with the pod to its path and the reason. */ -}}
{{- define "etcd-warden.ephemeralStores" -}}
{{- $volumes := dict -}}
{{- range include "etcd-warden.volumes" . | fromYamlArray }}{{ $_ := set $volumes .name . }}{{ end -}}
{{- $mounts := include "etcd-warden.volumeMounts" . | fromYamlArray -}}
{{- $reasons := dict -}}
{{- range $name, $store := (include "etcd-warden.config" . | fromYaml).stores -}}
  {{- if and (eq (toString $store.type) "local") $store.path -}}
    {{- $path := toString $store.path | trim -}}
    {{- $path = isAbs $path | ternary $path (print "/etc/etcd-warden/" $path) | clean -}}
    {{- /* The innermost mount hides the others. */ -}}
    {{- $innermost := dict "path" "" "volume" "" -}}
    {{- range $mounts -}}
      {{- $mountPath := print "/" .mountPath | clean -}}
      {{- if and (hasPrefix (print $mountPath "/") (print $path "/")) (gt (len $mountPath) (len $innermost.path)) -}}
        {{- $innermost = dict "path" $mountPath "volume" (toString .name) -}}
      {{- end -}}
    {{- end -}}
    {{- if not $innermost.volume -}}
      {{- $_ := set $reasons $name (print $path " is on no volume") -}}
    {{- else if hasKey $volumes $innermost.volume -}}
      {{- /* The PVC of the StatefulSet is not among the volumes. A volume without a type is an emptyDir. */ -}}
      {{- $type := omit (get $volumes $innermost.volume) "name" | keys | sortAlpha | first | default "emptyDir" -}}
      {{- if has $type (list "emptyDir" "ephemeral" "configMap" "secret" "projected" "downwardAPI" "image") -}}
        {{- $_ := set $reasons $name (printf "%s is on the %s volume %s" $path $type $innermost.volume) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $reasons -}}
{{- end -}}

{{- /* Takes the options of a cluster. Is not empty if a daemon may compact it, although the Jobs of the same values would not. */ -}}
{{- define "etcd-warden.onlyDaemonCompacts" -}}
{{- $maintenance := .maintenance | default dict -}}
{{- $isCompactionOff := eq (toString $maintenance.compaction) "off" -}}
{{- if not (or $isCompactionOff (hasKey $maintenance "enabled") (include "etcd-warden.wantsMaintenance" .)) }}true{{ end -}}
{{- end -}}
