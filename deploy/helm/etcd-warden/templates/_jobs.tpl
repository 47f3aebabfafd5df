{{- /*
Takes the options of a cluster. Is not empty if its Jobs maintain etcd. With backups, they must be asked to: an upgrade must not start
to compact a cluster, and tools such as Argo CD render every upgrade as an installation.
*/ -}}
{{- define "etcd-warden.wantsMaintenance" -}}
{{- $enabled := toString (.maintenance).enabled -}}
{{- $isAsked := or (eq $enabled "true") (include "etcd-warden.isOn" (.maintenance).schedule) (include "etcd-warden.backupsOff" .) -}}
{{- if and $isAsked (ne $enabled "false") }}true{{ end -}}
{{- end -}}

{{- /* Is not empty unless the value is unset, false or `off`. */ -}}
{{- define "etcd-warden.isOn" -}}
{{- if and . (not (has (toString . | trim | lower) (list "off" "false"))) }}true{{ end -}}
{{- end -}}

{{- /* Is not empty if the value has the five fields that a CronJob needs. */ -}}
{{- define "etcd-warden.isJobSchedule" -}}
{{- if eq (len (regexFindAll "\\S+" (toString .) -1)) 5 }}true{{ end -}}
{{- end -}}

{{- /* Takes a schedule of five fields. Kubernetes knows Sunday only as the first day of the week, so `5-7` becomes `5,6,0`. */ -}}
{{- define "etcd-warden.jobSchedule" -}}
{{- $fields := regexFindAll "\\S+" . -1 -}}
{{- $numbers := dict "sun" 0 "mon" 1 "tue" 2 "wed" 3 "thu" 4 "fri" 5 "sat" 6 -}}
{{- $days := list -}}
{{- range $item := splitList "," (last $fields) -}}
  {{- if regexMatch "^0?7$" $item -}}
    {{- $days = append $days 0 -}}
  {{- else if regexMatch "^(0?[0-7]|mon|tue|wed|thu|fri|sat)-(0?7|sun)(/0?[1-7])?$" (lower $item) -}}
    {{- $first := splitList "-" $item | first | lower -}}
    {{- $step := regexFind "/.+" $item | trimPrefix "/" | default "1" | atoi -}}
    {{- range untilStep (get $numbers $first | default (atoi $first)) 8 $step }}{{ $days = append $days (mod . 7) }}{{ end -}}
  {{- else -}}
    {{- $days = append $days $item -}}
  {{- end -}}
{{- end -}}
{{- append (initial $fields) (join "," $days) | join " " -}}
{{- end -}}

{{- /* Takes `backup` or `maintenance`. */ -}}
{{- define "etcd-warden.defaultSchedule" -}}
{{- eq . "backup" | ternary "0 * * * *" "*/10 * * * *" -}}
{{- end -}}

{{- /* Lists the CronJobs: `name`, `cluster`, `schedule`, `timeZone`, `args`, and as `work` either `backup` or `maintenance`. */ -}}
{{- define "etcd-warden.jobs" -}}
{{- $clusters := (include "etcd-warden.config" . | fromYaml).clusters -}}
{{- $release := include "etcd-warden.name" . -}}
{{- $jobs := list -}}
{{- range $cluster, $options := $clusters -}}
  {{- $isBackup := empty (include "etcd-warden.backupsOff" $options) -}}
  {{- $maintains := include "etcd-warden.wantsMaintenance" $options -}}
  {{- if not (or $isBackup $maintains) -}}
  {{- fail (printf "config.clusters.%s has neither backups nor maintenance enabled, so its CronJob would have nothing to do" $cluster) -}}
  {{- end -}}

  {{- $work := $isBackup | ternary "backup" "maintenance" -}}
  {{- $schedule := (get $options $work | default dict).schedule -}}
  {{- if kindIs "invalid" $schedule }}{{ $schedule = "" }}{{ end -}}
  {{- /* YAML reads an unquoted `off` as false, which must not select the default. */ -}}
  {{- $schedule = toString $schedule | default (include "etcd-warden.defaultSchedule" $work) -}}
  {{- if not (include "etcd-warden.isJobSchedule" $schedule) -}}
  {{- fail (printf "config.clusters.%s.%s.schedule is %q: a CronJob needs five fields, such as 0 * * * *" $cluster $work $schedule) -}}
  {{- end -}}

  {{- /* Without backups, `run --once` adds only notifications. Other Jobs keep `maintain`, with its exit codes. */ -}}
  {{- $args := list "maintain" -}}
  {{- if or $isBackup $.Values.config.notify }}{{ $args = list "run" "--once" }}{{ end -}}
  {{- $suffix := gt (len $clusters) 1 | ternary $cluster "" -}}
  {{- $timeZone := ($options.backup).timeZone | default "UTC" | toString -}}
  {{- /* etcd-warden ignores the case of a time zone, but Kubernetes does not. */ -}}
  {{- if regexMatch "(^|/)[a-z]|^[A-Z]{3,}/|^Utc$" $timeZone -}}
  {{- fail (printf "config.clusters.%s.backup.timeZone is %q: a CronJob needs the exact spelling, such as Europe/Berlin or UTC" $cluster $timeZone) -}}
  {{- end -}}
  {{- $shared := dict "cluster" $cluster "timeZone" $timeZone -}}
  {{- $name := include "etcd-warden.jobName" (list $release $suffix) -}}
  {{- $jobs = append $jobs (merge (dict "name" $name "work" $work "schedule" $schedule "args" $args) $shared) -}}

  {{- /* A CronJob has one schedule, so the rounds between two backups need another. */ -}}
  {{- $rounds := toString ($options.maintenance).schedule -}}
  {{- if and $maintains (include "etcd-warden.isJobSchedule" $rounds) (ne $rounds $schedule) -}}
    {{- $suffix = list $suffix "maintenance" | compact | join "-" -}}
    {{- if and (gt (len $clusters) 1) (hasKey $clusters $suffix) }}{{ $suffix = print $suffix "-" (sha256sum $cluster | trunc 4) }}{{ end -}}
    {{- $name = include "etcd-warden.jobName" (list $release $suffix) -}}
    {{- $jobs = append $jobs (merge (dict "name" $name "work" "maintenance" "schedule" $rounds "args" (list "maintain")) $shared) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $jobs -}}
{{- end -}}
