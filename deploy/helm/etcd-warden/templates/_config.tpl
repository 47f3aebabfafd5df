{{- /* Renders the etcd-warden configuration: the user's values, merged over the defaults for the mode. */ -}}
{{- define "etcd-warden.config" -}}
{{- $mode := include "etcd-warden.mode" . -}}
{{- $config := deepCopy .Values.config -}}
{{- if and .Values.controlPlane.backupFiles (not (include "etcd-warden.isOnNode" .)) -}}
{{- fail "controlPlane.backupFiles needs mode=control-plane or cronjob.onControlPlane=true, whose pods run on the nodes that have the files" -}}
{{- end -}}
{{- $known := include "etcd-warden.modeOptions" . | fromYaml -}}
{{- /* Helm removes a key that is set to `null` only if the chart's own values have it. */ -}}
{{- range $name, $store := $config.stores -}}
  {{- if kindIs "invalid" $store }}{{ $_ := unset $config.stores $name }}{{ end -}}
{{- end -}}
{{- /* If the mode provides the endpoints, a cluster without options is complete. */ -}}
{{- range $name, $cluster := $config.clusters -}}
  {{- if and (kindIs "invalid" $cluster) (not $known.endpoints) }}{{ $_ := unset $config.clusters $name }}{{ end -}}
{{- end -}}
{{- $general := deepCopy .Values.clusterDefaults -}}
{{- if eq $mode "sidecar" -}}
  {{- /* The change log shares its volume with the etcd data. */ -}}
  {{- $general = mergeOverwrite (dict "changes" (dict "limit" "512MiB")) $general -}}
{{- end -}}
{{- if include "etcd-warden.drillImage" . -}}
  {{- $drill := $general.drill | default dict -}}
  {{- if has (toString $drill.schedule) (list "off" "false") -}}
    {{- $drill = unset $drill "schedule" -}}
  {{- end -}}
  {{- $_ := set $general "drill" (mergeOverwrite (dict "etcd" "/drill/etcd" "folder" "/scratch") $drill) -}}
{{- end -}}
{{- $clusters := $config.clusters | default dict -}}
{{- if and (not $clusters) $known.endpoints -}}
  {{- $clusters = dict "main" dict -}}
{{- end -}}
{{- $needsStore := or $config.watch (and (not $clusters) (not (include "etcd-warden.backupsOff" $general))) -}}
{{- range $clusters -}}
  {{- $needsStore = or $needsStore (not (include "etcd-warden.backupsOff" (mergeOverwrite (deepCopy $general) (deepCopy (. | default dict))))) -}}
{{- end -}}
{{- if and $needsStore (not $config.stores) -}}
{{- fail "config.stores is empty: set a store, for example --set config.stores.offsite.type=s3 --set config.stores.offsite.bucket=BUCKET; for maintenance without backups, --set clusterDefaults.backup.enabled=false" -}}
{{- end -}}
{{- if not (or $clusters (and $config.watch (eq $mode "deployment"))) -}}
{{- fail "config.clusters is empty: set the etcd endpoints, for example --set 'config.clusters.main.endpoints={https://10.0.0.1:2379}'" -}}
{{- end -}}
{{- range $name, $cluster := $clusters -}}
  {{- $given := $cluster | default dict -}}
  {{- if not (or $given.endpoints $known.endpoints) -}}
  {{- fail (printf "config.clusters.%s.endpoints is empty: set the etcd client URLs, such as https://10.0.0.1:2379" $name) -}}
  {{- end -}}
  {{- $merged := include "etcd-warden.mergeOptions" (list (mergeOverwrite (deepCopy $general) (deepCopy $known)) $given) | fromYaml -}}
  {{- include "etcd-warden.refuseUnchosenRetention" (list $name $merged $config.stores) -}}
  {{- $_ := set $merged "retention" (include "etcd-warden.retention" $merged.retention | fromYaml) -}}
  {{- if $.Values.controlPlane.backupFiles -}}
    {{- if not (include "etcd-warden.isOn" ($merged.encryption).recipients) -}}
    {{- fail "controlPlane.backupFiles stores private keys, so it needs encryption: generate a key with age-keygen, and add --set 'clusterDefaults.encryption.recipients={age1...}'" -}}
    {{- end -}}
    {{- $platform := include "etcd-warden.platform" $ | fromYaml -}}
    {{- $own := include "etcd-warden.isOn" ($merged.backup).files | empty | ternary list ($merged.backup).files -}}
    {{- $pki := and (eq $platform.name "kubeadm") $.Values.controlPlane.certificates | empty | ternary "" (dir $platform.folder) -}}
    {{- $files := concat (list $platform.name $pki $.Values.controlPlane.encryptionConfig) (kindIs "string" $own | ternary (toString $own | splitList ",") $own) -}}
    {{- $merged = mergeOverwrite $merged (dict "backup" (dict "files" ($files | compact | uniq))) -}}
  {{- end -}}
  {{- if and (eq $mode "cronjob") (not (include "etcd-warden.wantsMaintenance" $merged)) -}}
    {{- $_ := set $merged "maintenance" (set ($merged.maintenance | default dict) "enabled" false) -}}
  {{- end -}}
  {{- /* A Job cannot see the schedule of its CronJob, which `report` needs. */ -}}
  {{- $isScheduled := and (eq $mode "cronjob") (not $.Values.cronjob.suspend) (not (include "etcd-warden.backupsOff" $merged)) -}}
  {{- if and $isScheduled (has ($merged.backup).schedule (list nil "")) -}}
    {{- $_ := set $merged "backup" (set ($merged.backup | default dict) "schedule" (include "etcd-warden.defaultSchedule" "backup")) -}}
  {{- end -}}
  {{- $_ := set $clusters $name $merged -}}
{{- end -}}
{{- $_ := set $config "clusters" $clusters -}}
{{- $defaults := dict "stateDir" "/var/lib/etcd-warden" -}}
{{- if ne $mode "cronjob" -}}
  {{- $everywhere := or (ne $mode "control-plane") .Values.monitoring.serviceMonitor.enabled -}}
  {{- $_ := set $defaults "http" (dict "listen" ($everywhere | ternary "0.0.0.0:9378" "127.0.0.1:9378")) -}}
  {{- /* The daemon would not start with an option that a pinned image lacks, or with an address that only the alerts accept. */ -}}
  {{- $manual := include "etcd-warden.runbookUrl" . -}}
  {{- $isPinned := or .Values.image.tag .Values.image.digest -}}
  {{- if and (not $isPinned) (regexMatch "^https?://[A-Za-z0-9.-]+(:[0-9]+)?(/[^?#\\s]*)?$" $manual) -}}
    {{- $_ := set $defaults.http "runbookUrl" $manual -}}
  {{- end -}}
  {{- /* This must be shorter than terminationGracePeriodSeconds. */ -}}
  {{- $_ := set $defaults "daemon" (dict "grace" "20s") -}}
{{- end -}}
{{- mergeOverwrite $defaults $config | toYaml -}}
{{- end -}}

{{- /*
Takes a list of the defaults and the options of a cluster, and merges them as etcd-warden merges the `clusterDefaults` of its file. An
option replaces its default, also a list. A secret `X` and its `XFile` count as one option.
*/ -}}
{{- define "etcd-warden.mergeOptions" -}}
{{- $merged := deepCopy (first .) -}}
{{- if has (toString (get (last .) "user")) (list "off" "false") }}{{ $merged = omit $merged "password" "passwordFile" }}{{ end -}}
{{- range $key, $value := last . -}}
  {{- if kindIs "map" $value -}}
    {{- $value = include "etcd-warden.mergeOptions" (list (get $merged $key | default dict) $value) | fromYaml -}}
  {{- end -}}
  {{- $otherForm := hasSuffix "File" $key | ternary (trimSuffix "File" $key) (print $key "File") -}}
  {{- if not (hasKey (last $) $otherForm) }}{{ $_ := unset $merged $otherForm }}{{ end -}}
  {{- $_ := set $merged $key $value -}}
{{- end -}}
{{- toYaml $merged -}}
{{- end -}}

{{- /* Renders the cluster options that follow from the mode. They override `clusterDefaults`. */ -}}
{{- define "etcd-warden.modeOptions" -}}
{{- $mode := include "etcd-warden.mode" . -}}
{{- $known := dict -}}
{{- if include "etcd-warden.isOnNode" . -}}
  {{- $platform := include "etcd-warden.platform" . | fromYaml -}}
  {{- $own := "https://127.0.0.1:2379" -}}
  {{- $files := dict -}}
  {{- range $option, $file := $platform.files }}{{ $_ := set $files $option (print $platform.folder "/" $file) }}{{ end -}}
  {{- $known = dict "endpoints" (list $own) "member" $own "tls" $files "restore" (dict "platform" $platform.name) -}}
  {{- with .Values.controlPlane.encryptionConfig -}}
    {{- $_ := set $known "kubernetes" (dict "encryptionConfig" .) -}}
  {{- end -}}
{{- else -}}
  {{- if eq $mode "sidecar" -}}
    {{- $known = dict "endpoints" (include "etcd-warden.members" . | fromYamlArray) -}}
  {{- end -}}
  {{- if .Values.etcdTls.existingSecret -}}
    {{- $_ := set $known "tls" (dict "caFile" "/etc/etcd-tls/ca.crt" "certFile" "/etc/etcd-tls/tls.crt" "keyFile" "/etc/etcd-tls/tls.key") -}}
  {{- end -}}
{{- end -}}
{{- toYaml $known -}}
{{- end -}}

{{- /* Takes the options of a cluster. Renders nothing unless they switch its backups off. */ -}}
{{- define "etcd-warden.backupsOff" -}}
{{- if eq (toString (.backup).enabled) "false" }}true{{ end -}}
{{- end -}}

{{- define "etcd-warden.port" -}}
{{- $listen := (include "etcd-warden.config" . | fromYaml).http.listen | toString -}}
{{- $port := regexFind "[0-9]+$" $listen -}}
{{- if or (not $port) (and (ne (include "etcd-warden.mode" .) "control-plane") (regexMatch "^(127\\.|localhost|\\[::1\\])" $listen)) -}}
{{- fail (printf "config.http.listen is %q, where the kubelet cannot reach /healthz: use 0.0.0.0:9378" $listen) -}}
{{- end -}}
{{- $port -}}
{{- end -}}

{{- /* Lists the client URLs of the StatefulSet. They use DNS names, because all its daemons share one configuration. */ -}}
{{- define "etcd-warden.members" -}}
{{- $name := .Values.sidecar.name -}}
{{- range until (int .Values.sidecar.replicas) }}
- {{ empty $.Values.etcdTls.existingSecret | ternary "http" "https" }}://{{ $name }}-{{ . }}.{{ $name }}:2379
{{- end }}
{{- end -}}

{{- define "etcd-warden.initialCluster" -}}
{{- $name := .Values.sidecar.name -}}
{{- $scheme := empty .Values.etcdTls.existingSecret | ternary "http" "https" -}}
{{ range $index := until (int .Values.sidecar.replicas) }}{{ if $index }},{{ end }}{{ $name }}-{{ $index }}={{ $scheme }}://{{ $name }}-{{ $index }}.{{ $name }}:2380{{ end }}
{{- end -}}

{{- /* Takes a list of an address and a default port. Returns the port of the address, or else the default. */ -}}
{{- define "etcd-warden.portOf" -}}
{{- $host := regexReplaceAll "^[a-zA-Z]+://" (first . | toString | trim) "" | splitList "/" | first -}}
{{- regexFind ":[0-9]+$" $host | trimPrefix ":" | default (last .) -}}
{{- end -}}
