{{- /*
Maps each value that the user has set, but that has no effect, to the reason. These are warnings, because an error would block the
upgrade of a working release. Templates cannot read values.yaml, so files/defaults.json repeats it.
*/ -}}
{{- define "etcd-warden.unusedValues" -}}
{{- $defaults := dict -}}
{{- include "etcd-warden.flatten" (list $defaults "" (.Files.Get "files/defaults.json" | fromJson)) -}}
{{- $values := dict -}}
{{- include "etcd-warden.flatten" (list $values "" .Values) -}}
{{- $reasons := merge (include "etcd-warden.unusedChartValues" . | fromYaml) (include "etcd-warden.unusedOptions" . | fromYaml) -}}

{{- $unused := dict -}}
{{- range $path, $value := $values -}}
  {{- $isDefault := and (hasKey $defaults $path) (eq (toString $value | trimPrefix "default ") (get $defaults $path | toString | trimPrefix "default ")) -}}
  {{- /* Whoever switches an absent feature off gets what they asked for. */ -}}
  {{- $isOff := has (toString $value | lower) (list "off" "false" "<nil>") -}}
  {{- if not (or $isDefault $isOff) -}}
    {{- range $prefix, $reason := $reasons -}}
      {{- if hasPrefix (print $prefix ".") (print $path ".") }}{{ $_ := set $unused $path $reason }}{{ end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $unused -}}
{{- end -}}

{{- /* Takes a list of a dict, a prefix and a tree. Adds the leaves of the tree to the dict, by their dotted paths. */ -}}
{{- define "etcd-warden.flatten" -}}
{{- $leaves := index . 0 -}}
{{- $prefix := index . 1 -}}
{{- range $key, $value := index . 2 -}}
  {{- if kindIs "map" $value -}}
    {{- include "etcd-warden.flatten" (list $leaves (print $prefix $key ".") $value) -}}
  {{- else -}}
    {{- $_ := set $leaves (print $prefix $key) $value -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* Maps the chart values that this release does not use, or groups of them, to the reason. */ -}}
{{- define "etcd-warden.unusedChartValues" -}}
{{- $mode := include "etcd-warden.mode" . }}
{{- range $group, $needed := dict "cronjob" "cronjob" "deployment" "deployment" "sidecar" "sidecar" "podDisruptionBudget" "sidecar" "networkPolicy.etcdFrom" "sidecar" }}
{{- if ne $mode $needed }}
{{ $group }}: it needs mode={{ $needed }}
{{- end }}
{{- end }}
{{- if not (include "etcd-warden.isOnNode" .) }}
controlPlane: it needs mode=control-plane
{{- else if eq $mode "cronjob" }}
controlPlane.changes: Jobs record no change log
{{- end }}
{{- if eq $mode "cronjob" }}
networkPolicy.metricsFrom: Jobs serve no metrics
{{- end }}
{{- if eq $mode "sidecar" }}
stateSize: at a size limit, Kubernetes would evict the etcd pod
{{- if include "etcd-warden.isEtcdClosed" . }}
sidecar.open: etcdTls or networkPolicy.etcdFrom limits the clients
{{- end }}
{{- end }}
{{- if and (include "etcd-warden.isOnNode" .) (not (contains "/etc/etcd-tls/" (include "etcd-warden.config" .))) }}
etcdTls: the pods use the certificate of their node, unless config.clusters.NAME.tls names the files in /etc/etcd-tls
{{- end }}
{{- if not (include "etcd-warden.drillImage" .) }}
drill: it needs drill.image and a daemon
{{- else if .Values.resources }}
drill.memory: resources replaces it
{{- end }}
{{- if not .Values.networkPolicy.enabled }}
networkPolicy: it needs networkPolicy.enabled=true
{{- end }}
{{- range $name, $resource := .Values.monitoring }}
{{- if not $resource.enabled }}
monitoring.{{ $name }}: it needs monitoring.{{ $name }}.enabled=true
{{- end }}
{{- end }}
{{- if .Values.serviceAccount.name }}
serviceAccount.annotations: the chart does not modify the existing account in serviceAccount.name
{{- end }}
{{- range $label, $_ := include "etcd-warden.labels" . | fromYaml }}
{{- range list "commonLabels" "podLabels" "monitoring.serviceMonitor.labels" "monitoring.prometheusRule.labels" }}
{{ . }}.{{ $label }}: the chart sets this label itself
{{- end }}
{{- end }}
{{- end -}}

{{- /* Does the same for the options below `config` and `clusterDefaults`. */ -}}
{{- define "etcd-warden.unusedOptions" -}}
{{- $reasons := dict "clusterDefaults.endpoints" "each cluster needs its own endpoints" -}}
{{- if eq (include "etcd-warden.mode" .) "cronjob" -}}
  {{- range (.Files.Get "files/daemon-only.json" | fromJson).global -}}
    {{- $_ := set $reasons (print "config." .) "it needs a daemon: use mode=deployment" -}}
  {{- end -}}
{{- end -}}

{{- $clusters := (include "etcd-warden.config" . | fromYaml).clusters -}}
{{- if not $clusters }}{{ $_ := set $reasons "clusterDefaults" "config.clusters is empty" }}{{ end -}}
{{- $counts := dict -}}
{{- range $name, $options := $clusters -}}
  {{- range $option, $reason := include "etcd-warden.unusedClusterOptions" (list $ $options) | fromYaml -}}
    {{- $_ := set $reasons (print "config.clusters." $name "." $option) $reason -}}
    {{- /* A default has an effect as long as one cluster uses it. */ -}}
    {{- $_ := set $counts $option (get $counts $option | default 0 | add1) -}}
    {{- if eq (get $counts $option) (len $clusters) }}{{ $_ := set $reasons (print "clusterDefaults." $option) $reason }}{{ end -}}
  {{- end -}}
{{- end -}}

{{- $fixed := dict -}}
{{- include "etcd-warden.flatten" (list $fixed "clusterDefaults." (include "etcd-warden.modeOptions" . | fromYaml)) -}}
{{- range keys $fixed }}{{ $_ := set $reasons . "the chart sets this option itself: override it in config.clusters.NAME" }}{{ end -}}
{{- toYaml $reasons -}}
{{- end -}}

{{- /* Takes a list of the root context and the options of one cluster. */ -}}
{{- define "etcd-warden.unusedClusterOptions" -}}
{{- $root := index . 0 -}}
{{- $options := index . 1 -}}
{{- $hasBackups := empty (include "etcd-warden.backupsOff" $options) -}}
{{- $reasons := dict -}}
{{- if eq (include "etcd-warden.mode" $root) "cronjob" -}}
  {{- range ($root.Files.Get "files/daemon-only.json" | fromJson).cluster }}{{ $_ := set $reasons . "it needs a daemon: use mode=deployment" }}{{ end -}}
  {{- $_ := set $reasons "backup.retries" "Kubernetes retries the Job: set cronjob.retries" -}}
  {{- if not (include "etcd-warden.wantsMaintenance" $options) -}}
    {{- $_ := set $reasons "maintenance" "it needs maintenance.enabled=true" -}}
  {{- else if not (include "etcd-warden.isJobSchedule" ($options.maintenance).schedule) -}}
    {{- $_ := set $reasons "maintenance.schedule" "a CronJob needs five fields, so maintenance runs only with each backup" -}}
  {{- end -}}
{{- else if and (hasKey ($options.drill | default dict) "schedule") (not (include "etcd-warden.isOn" $options.drill.schedule)) -}}
  {{- $_ := set $reasons "drill" "drills are off; drill.image enables them" -}}
{{- end -}}
{{- if not $hasBackups -}}
  {{- range list "backup.schedule" "backup.heartbeatUrl" "backup.heartbeatUrlFile" "verify" "retention" }}{{ $_ := set $reasons . "backup.enabled is false" }}{{ end -}}
{{- end -}}
{{- toYaml $reasons -}}
{{- end -}}
